// The names of pins, and which crashes keep theirs. Pure.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "protocol/ids.hh"

namespace vxs::store {

/// The limit for pins made by `vxs pin`, and separately for pins of crashes.
inline constexpr std::ptrdiff_t kMostPins = 50;
/// The limit for crashes of VMs of one name, so that a crash loop pushes out no other pins.
inline constexpr std::size_t kMostCrashesOfVm = 3;

/// True for at most 100 letters, digits, `-`, `_` and single `.` that begin with a letter: such a
/// name is a ref's, and never a moment's.
[[nodiscard]] bool is_pin_name(std::string_view name) noexcept;

/// "crash-web1-1234". `vm`: as messages show its name; "": it has none.
[[nodiscard]] std::string crash_pin_name(std::string_view vm, DomId domid, Seq seq);

/// Those of `names` that are of crashes, the oldest first.
[[nodiscard]] std::vector<std::string> crash_pins_by_age(const std::vector<std::string>& names);
/// Those that are beyond the limits above.
[[nodiscard]] std::vector<std::string> superfluous_crash_pins(
    const std::vector<std::string>& names);

}  // namespace vxs::store
