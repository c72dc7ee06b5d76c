// The daemon's time source. Tests substitute a fake clock.
#pragma once

#include <cstdint>

namespace vxs::daemon {

class Clock {
 public:
  virtual ~Clock() = default;
  /// Microseconds since the Unix epoch. Used for the timestamps of records.
  [[nodiscard]] virtual std::int64_t wall_us() = 0;
  /// Microseconds since an arbitrary fixed point; never decreases. Used for rate limits and timers.
  [[nodiscard]] virtual std::int64_t monotonic_us() = 0;
};

/// Reads CLOCK_REALTIME and CLOCK_MONOTONIC.
class SystemClock final : public Clock {
 public:
  std::int64_t wall_us() override;
  std::int64_t monotonic_us() override;
};

}  // namespace vxs::daemon
