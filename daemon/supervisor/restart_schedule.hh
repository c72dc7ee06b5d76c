// Paces the restarts of the daemon.
#pragma once

#include <algorithm>
#include <chrono>
#include <optional>

namespace vxs::supervisor {

/// Failures and planned restarts are paced separately. The caller starts the daemon at due(). Not
/// thread-safe.
class RestartSchedule {
 public:
  using Clock = std::chrono::steady_clock;

  /// A daemon that has been ready for this long ends a series of restarts.
  static constexpr std::chrono::seconds kStableUptime{1};

  explicit RestartSchedule(std::chrono::milliseconds max_backoff) : max_backoff_(max_backoff) {}

  [[nodiscard]] std::optional<Clock::time_point> due() const noexcept { return due_; }
  void cancel() noexcept { due_.reset(); }
  void schedule_now() { due_ = Clock::now(); }

  /// Schedules a restart after the back-off, which is zero at first and then doubles from 10 ms.
  /// Returns the delay. `uptime` is the time for which the last daemon was ready.
  std::chrono::milliseconds schedule_after_failure(Clock::duration uptime = {}) {
    if (uptime >= kStableUptime) reset_backoff();
    const auto delay = backoff_;
    due_ = Clock::now() + delay;
    backoff_ = std::min(std::max(2 * backoff_, kMinBackoff), max_backoff_);
    return delay;
  }
  void reset_backoff() noexcept { backoff_ = {}; }

  /// Schedules a restart that the daemon has requested; see kPlannedRestartExitCode.
  void schedule_planned(Clock::duration uptime) {
    if (uptime >= kStableUptime) quick_restarts_ = 0;
    schedule_now();
    if (is_spinning()) {
      *due_ += kSpinningDelay;
    } else {
      ++quick_restarts_;
    }
  }
  /// Returns true after too many planned restarts in quick succession.
  [[nodiscard]] bool is_spinning() const noexcept { return quick_restarts_ == kMaxQuickRestarts; }

 private:
  static constexpr std::chrono::milliseconds kMinBackoff{10};
  static constexpr std::chrono::milliseconds kSpinningDelay{100};
  static constexpr int kMaxQuickRestarts = 10;

  std::chrono::milliseconds max_backoff_;
  std::chrono::milliseconds backoff_{0};
  int quick_restarts_ = 0;
  std::optional<Clock::time_point> due_;
};

}  // namespace vxs::supervisor
