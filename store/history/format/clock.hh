// The rules for timestamps that the writer and the readers share (docs/reference/git-format.md,
// "Author and committer"). Times are microseconds since 1970.
#pragma once

#include <cstdint>

#include "store/base/time_text.hh"

namespace vxs::store {

/// A backward step of up to this size is a routine adjustment, and not an error of the clock.
inline constexpr std::int64_t kClockToleranceUs = 10 * kSecondUs;

/// 2020-01-01. A clock that has lost its setting starts earlier, usually in 1970 or 2000.
inline constexpr std::int64_t kEarliestSetClockUs = 1'577'836'800 * kSecondUs;

/// Returns true if the clock was set back between two consecutive readings.
[[nodiscard]] constexpr bool is_set_back(std::int64_t first_us, std::int64_t second_us) noexcept {
  return first_us > second_us &&
         static_cast<std::uint64_t>(first_us) - static_cast<std::uint64_t>(second_us) >
             std::uint64_t{kClockToleranceUs};
}

}  // namespace vxs::store
