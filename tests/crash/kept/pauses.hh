// Measures how long kills of the daemon delay the replies to clients.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "tests/crash/kept/conversation.hh"

namespace vxs::test::kept {

// Formats percentiles as "p50 3.1 p90 4.0 p99 7.0 max 9.2 ms (n=100)", or returns "none" if there
// are no samples.
std::string distribution(std::vector<double> milliseconds);

// Each kill of a serving daemon starts a new measurement window. A kill during recovery extends the
// current pause instead.
class Pauses {
 public:
  void killed(Time now);
  // Records that the restarted daemon replied to the probe.
  void served(Time now);
  // Records a reply that the daemon could have sent at any time from `since`.
  void answered(Time since, Time now);
  // Closes the last window.
  void finish();

  // Longest wait for a reply in each window, in milliseconds.
  [[nodiscard]] const std::vector<double>& longest() const { return longest_; }
  // Time from the kill to the probe's reply in each window, in milliseconds.
  [[nodiscard]] const std::vector<double>& restarts() const { return restarts_; }

 private:
  struct Window {
    Time kill;
    std::optional<Time> served;
    double longest = 0;
  };
  std::optional<Window> window_;
  std::vector<double> longest_, restarts_;
};

}  // namespace vxs::test::kept
