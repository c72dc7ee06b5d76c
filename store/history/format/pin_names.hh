// Naming rules for pins, and the retention policy for automatic crash pins. No I/O.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/ids.hh"

namespace vxs::store {

/// Maximum number of pins created with `vxs pin`. The same limit applies separately to crash pins.
inline constexpr std::ptrdiff_t kMaxPins = 50;
/// Maximum number of crash pins per VM name, so that a crash loop cannot evict other pins.
inline constexpr std::size_t kMaxCrashPinsPerVm = 3;

/// Returns true if `name` starts with a letter, has at most 100 characters, and consists of
/// letters, digits, `-`, `_` and `.`. It must not contain ".." or end in "." or ".lock". Such a
/// name is a valid ref name and cannot be mistaken for a sequence number or time.
[[nodiscard]] bool is_pin_name(std::string_view name) noexcept;

/// Returns a name such as "crash-web1-1234". `vm` is the VM's name as shown in commit messages, or
/// empty if it is unnamed.
[[nodiscard]] std::string crash_pin_name(std::string_view vm, DomId domid, Seq seq);

/// Returns the crash pins among `names` that exceed kMaxCrashPinsPerVm. The newest pins are kept.
[[nodiscard]] std::vector<std::string> excess_crash_pins(const std::vector<std::string>& names);

struct CrashPinUsage {
  std::string name;
  std::uint64_t amount = 0;  ///< The pin's use of the resource that has run out. Not 0.
};
/// Returns the crash pin to evict: the oldest pin of the VM that uses the most. A VM's only pin is
/// chosen only if no VM has several, and then the oldest is. REQUIRES: `pins` is not empty.
[[nodiscard]] std::string crash_pin_to_evict(std::vector<CrashPinUsage> pins);

}  // namespace vxs::store
