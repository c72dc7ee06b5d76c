// Detects a hung daemon.
#pragma once

#include <signal.h>

#include <chrono>
#include <optional>
#include <utility>

namespace vxs::supervisor {

/// Determines when to kill a daemon that has stopped sending messages: first with SIGABRT, and two
/// seconds later with SIGKILL. The caller sends the signals. Not thread-safe.
class Watchdog {
 public:
  using Clock = std::chrono::steady_clock;
  static constexpr std::chrono::seconds kAbortPatience{2};

  /// Resets the watchdog for a new daemon process.
  void begin() noexcept { *this = Watchdog(); }
  /// Restarts the timer after a message from the daemon. A zero `timeout` disables the timer. Has
  /// no effect once SIGABRT has been issued.
  void heard(std::chrono::milliseconds patience) {
    if (has_aborted_) return;
    until_ = Clock::now() + patience;
    if (patience.count() == 0) until_.reset();
  }
  /// Stops the timer after the daemon has exited.
  void end() noexcept { until_.reset(); }

  [[nodiscard]] std::optional<Clock::time_point> until() const noexcept { return until_; }
  [[nodiscard]] bool has_aborted() const noexcept { return has_aborted_; }
  /// Returns the signal to send to the daemon now, or 0 if none is due.
  [[nodiscard]] int due_signal(Clock::time_point now) {
    if (!until_ || now < *until_) return 0;
    until_ = now + kAbortPatience;
    return std::exchange(has_aborted_, true) ? SIGKILL : SIGABRT;
  }

 private:
  std::optional<Clock::time_point> until_;
  bool has_aborted_ = false;
};

}  // namespace vxs::supervisor
