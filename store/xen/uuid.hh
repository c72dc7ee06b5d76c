// The syntax of a VM's UUID: "01234567-89ab-cdef-0123-456789abcdef".
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace vxs::xen {

/// The binary form of a UUID, which the hypervisor keeps for each domain.
using Handle = std::array<std::uint8_t, 16>;

inline constexpr std::size_t kUuidLength = 36;

/// Parses all of `text`, in upper or lower case.
[[nodiscard]] std::optional<Handle> parse_uuid(std::string_view text) noexcept;
[[nodiscard]] inline bool is_uuid(std::string_view text) noexcept {
  return parse_uuid(text).has_value();
}
/// Formats a handle in lower case, as Xen's tools do.
[[nodiscard]] std::string format_uuid(const Handle& handle);

}  // namespace vxs::xen
