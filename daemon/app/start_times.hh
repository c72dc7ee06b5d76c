// Measures the steps of start-up for the log. Start-up time matters because all clients are blocked
// while the daemon restarts after a crash.
#pragma once

#include <chrono>
#include <string>
#include <string_view>

namespace vxs::daemon {

/// Not thread-safe. Timing starts on construction, so construct it first in main().
class StartTimes {
 public:
  StartTimes();
  /// Records the time since the previous mark as the duration of `step`, which is a single word.
  void mark(std::string_view step);
  /// Returns the total time, and the wall-clock and CPU time of each step, as one log line.
  [[nodiscard]] std::string summary() const;

 private:
  using Clock = std::chrono::steady_clock;

  Clock::time_point start_;
  Clock::time_point last_;
  std::chrono::nanoseconds last_cpu_;
  std::string steps_;
};

}  // namespace vxs::daemon
