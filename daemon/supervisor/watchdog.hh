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
  static constexpr std::chrono::seconds kKillDelay{2};

  /// Resets the watchdog for a new daemon process.
  void reset() noexcept { *this = Watchdog(); }
  /// Restarts the timer after a message from the daemon. A zero `timeout` disables the timer. Has
  /// no effect once SIGABRT has been issued.
  void feed(std::chrono::milliseconds timeout) {
    if (has_aborted_) return;
    deadline_ = Clock::now() + timeout;
    if (timeout.count() == 0) deadline_.reset();
  }
  /// Stops the timer after the daemon has exited.
  void stop() noexcept { deadline_.reset(); }

  [[nodiscard]] std::optional<Clock::time_point> deadline() const noexcept { return deadline_; }
  [[nodiscard]] bool has_aborted() const noexcept { return has_aborted_; }
  /// Returns the signal to send to the daemon now, or 0 if none is due.
  [[nodiscard]] int due_signal(Clock::time_point now) {
    if (!deadline_ || now < *deadline_) return 0;
    deadline_ = now + kKillDelay;
    return std::exchange(has_aborted_, true) ? SIGKILL : SIGABRT;
  }

 private:
  std::optional<Clock::time_point> deadline_;
  bool has_aborted_ = false;
};

}  // namespace vxs::supervisor
