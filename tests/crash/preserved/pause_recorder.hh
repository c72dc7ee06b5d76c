// Measures how long kills of the daemon delay the replies to clients.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "tests/crash/preserved/request_tracker.hh"

namespace vxs::test::preserved {

// Formats percentiles as "p50 3.1 p90 4.0 p99 7.0 max 9.2 ms (n=100)", or returns "none" if there
// are no samples.
std::string format_distribution(std::vector<double> milliseconds);

// Each kill of a serving daemon starts a new measurement window. A kill during recovery extends the
// current pause instead.
class PauseRecorder {
 public:
  void on_killed(Time now);
  // Records that the restarted daemon replied to the probe.
  void on_recovered(Time now);
  // Records a reply that the daemon could have sent at any time from `since`.
  void on_reply(Time since, Time now);
  // Closes the last window.
  void finish();

  // Longest wait for a reply in each window, in milliseconds.
  [[nodiscard]] const std::vector<double>& max_waits() const { return max_waits_; }
  // Time from the kill to the probe's reply in each window, in milliseconds.
  [[nodiscard]] const std::vector<double>& recovery_times() const { return recovery_times_; }

 private:
  struct Window {
    Time killed_at;
    std::optional<Time> recovered_at;
    double max_wait_ms = 0;
  };
  std::optional<Window> window_;
  std::vector<double> max_waits_, recovery_times_;
};

}  // namespace vxs::test::preserved
