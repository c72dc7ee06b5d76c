// Where the time of a start goes, for the log: after a crash every client waits for it.
#pragma once

#include <chrono>
#include <string>
#include <string_view>

namespace vxs::daemon {

/// One thread. Begins with the process: make it first in main().
class StartTimes {
 public:
  StartTimes();
  /// Books the time since the last mark under the name `step`, one word.
  void mark(std::string_view step);
  /// Returns the total time, and the wall-clock and CPU time of each step, as one log line.
  [[nodiscard]] std::string sentence() const;

 private:
  using Clock = std::chrono::steady_clock;

  Clock::time_point begin_;
  Clock::time_point last_;
  std::chrono::nanoseconds cpu_;
  std::string steps_;
};

}  // namespace vxs::daemon
