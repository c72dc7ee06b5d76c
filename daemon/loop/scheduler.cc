#include "daemon/loop/scheduler.hh"

#include <algorithm>
#include <utility>

namespace vxs::daemon {

Scheduler::Task::Task(Scheduler& scheduler, std::function<void()> callback)
    : scheduler_(scheduler), callback_(std::move(callback)) {
  scheduler_.tasks_.push_back(this);
}

Scheduler::Task::~Task() { std::erase(scheduler_.tasks_, this); }

void Scheduler::Task::run_by(std::int64_t deadline_us) {
  if (deadline_us >= deadline_us_) return;
  deadline_us_ = deadline_us;
  scheduler_.wake_by(deadline_us);
}

// libevent's clock is coarse, so its timers can fire a few milliseconds early. Waiting for the
// remainder would double the wake-ups.
Scheduler::Scheduler(EventLoop& loop, TimeSource now_us)
    : now_us_(std::move(now_us)),
      timer_(loop.timer([this] { run_due(std::max(now_us_(), wake_us_)); })) {}

void Scheduler::run_due(std::int64_t time_us) {
  for (Task* task : tasks_) {
    if (task->deadline_us_ > time_us) continue;
    task->deadline_us_ = kNever;
    task->callback_();
  }
  timer_.disable();
  wake_us_ = kNever;
  for (const Task* task : tasks_) wake_by(task->deadline_us_);
}

void Scheduler::wake_by(std::int64_t deadline_us) {
  if (deadline_us >= wake_us_) return;
  wake_us_ = deadline_us;
  timer_.enable_after(std::max<std::int64_t>(deadline_us - now_us_(), 0));
}

}  // namespace vxs::daemon
