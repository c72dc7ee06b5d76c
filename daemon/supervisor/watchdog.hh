// Detects a hung daemon.
#pragma once

#include <signal.h>

#include <algorithm>
#include <chrono>
#include <optional>
#include <utility>

namespace vxs::supervisor {

/// Determines when to kill a daemon that has stopped sending messages: first with SIGABRT, and two
/// seconds later with SIGKILL. The caller sends the signals. Not thread-safe.
///
/// The last third of the timeout starts only when the caller notices that the first two have
/// passed. If both processes were paused, the daemon therefore still has time to send a heartbeat.
class Watchdog {
 public:
  using Clock = std::chrono::steady_clock;
  static constexpr std::chrono::seconds kKillDelay{2};

  /// Restarts the timer after a message from the daemon. A zero `timeout` disables the timer. Has
  /// no effect once SIGABRT has been issued.
  void feed(std::chrono::milliseconds timeout) {
    if (has_aborted_) return;
    last_third_ = timeout / 3;
    deadline_ = Clock::now() + timeout - *last_third_;
    if (timeout.count() == 0) deadline_.reset();
  }
  /// Brings the next deadline forward, because the daemon should be about to exit.
  void expect_exit() {
    if (deadline_) deadline_ = std::min(*deadline_, Clock::now() + kKillDelay);
  }

  [[nodiscard]] std::optional<Clock::time_point> deadline() const noexcept { return deadline_; }
  [[nodiscard]] bool has_aborted() const noexcept { return has_aborted_; }
  /// Call this at the deadline. Sets the next one, and returns the signal to send now, or 0.
  [[nodiscard]] int expire(Clock::time_point now) {
    if (const auto remaining = std::exchange(last_third_, std::nullopt)) {
      deadline_ = now + *remaining;
      return 0;
    }
    deadline_ = now + kKillDelay;
    return std::exchange(has_aborted_, true) ? SIGKILL : SIGABRT;
  }

 private:
  std::optional<Clock::time_point> deadline_;
  std::optional<std::chrono::milliseconds> last_third_;  ///< unset once it has started
  bool has_aborted_ = false;
};

}  // namespace vxs::supervisor
