// Reads the kernel's clocks, in microseconds.
#pragma once

#include <cstdint>
#include <ctime>

namespace vxs {

[[nodiscard]] inline std::int64_t clock_us(clockid_t clock) noexcept {
  timespec now{};
  (void)::clock_gettime(clock, &now);
  return now.tv_sec * std::int64_t{1'000'000} + now.tv_nsec / 1000;
}

/// Returns the time since the Unix epoch, which can jump in either direction.
[[nodiscard]] inline std::int64_t unix_time_us() noexcept { return clock_us(CLOCK_REALTIME); }
/// Returns the time since the host booted, including any time for which it was suspended.
[[nodiscard]] inline std::int64_t since_boot_us() noexcept { return clock_us(CLOCK_BOOTTIME); }

}  // namespace vxs
