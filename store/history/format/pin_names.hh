// The refs and names of pins. No I/O.
#pragma once

#include <string>
#include <string_view>

#include "store/base/result.hh"

namespace vxs::store {

inline constexpr std::string_view kPinRefPrefix = "refs/pinned/";
inline constexpr std::size_t kMaxPins = 50;

[[nodiscard]] inline std::string pin_ref(std::string_view name) {
  return std::string(kPinRefPrefix).append(name);
}

/// Returns true if `name` starts with a letter, has at most 100 characters, and consists of
/// letters, digits, `-`, `_` and `.`. It must not contain ".." or end in "." or ".lock". Such a
/// name is a valid ref name and cannot be mistaken for a sequence number or time.
[[nodiscard]] bool is_pin_name(std::string_view name) noexcept;
/// Fails with kInvalid unless is_pin_name().
[[nodiscard]] Result<void> check_pin_name(std::string_view name);

}  // namespace vxs::store
