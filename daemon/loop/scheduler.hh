// Runs the daemon's timed work from one timer of the event loop.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <limits>
#include <vector>

#include "daemon/loop/event_loop.hh"

namespace vxs::daemon {

/// Has no timer while no task is pending. Main thread only.
class Scheduler {
 public:
  /// Returns monotonic time in microseconds.
  using TimeSource = std::function<std::int64_t()>;

  /// Work that runs once for each time that it is scheduled. A task must not outlive its scheduler.
  /// The callback may schedule any task, but must not create or destroy one.
  class Task {
   public:
    Task(Scheduler& scheduler, std::function<void()> callback);
    ~Task();
    Task(const Task&) = delete;
    Task& operator=(const Task&) = delete;

    [[nodiscard]] bool is_pending() const noexcept { return deadline_us_ != kNever; }
    /// Schedules the task for `deadline_us`, unless it is due earlier.
    void run_by(std::int64_t deadline_us);
    void run_within(std::chrono::microseconds delay) {
      run_by(scheduler_.now_us_() + delay.count());
    }

   private:
    friend class Scheduler;
    Scheduler& scheduler_;
    std::function<void()> callback_;
    std::int64_t deadline_us_ = kNever;
  };

  /// `loop` must outlive the scheduler.
  Scheduler(EventLoop& loop, TimeSource now_us);
  Scheduler(const Scheduler&) = delete;
  Scheduler& operator=(const Scheduler&) = delete;

  /// Runs each task that is due at `time_us` once, in the order of their creation. The event loop
  /// calls this, and so can a test that has advanced its clock.
  void run_due(std::int64_t time_us);

 private:
  static constexpr std::int64_t kNever = std::numeric_limits<std::int64_t>::max();

  void wake_by(std::int64_t deadline_us);

  TimeSource now_us_;
  std::vector<Task*> tasks_;
  EventHandle timer_;
  std::int64_t wake_us_ = kNever;  ///< when timer_ fires
};

}  // namespace vxs::daemon
