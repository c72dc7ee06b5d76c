#include "daemon/loop/scheduler.hh"

#include <gtest/gtest.h>

#include <string>

namespace vxs::daemon {
namespace {

class SchedulerTest : public testing::Test {
 protected:
  /// Returns the names of the tasks that ran.
  std::string advance(std::chrono::microseconds time) {
    scheduler_.run_due(now_us_ += time.count());
    return std::exchange(runs_, {});
  }

  std::int64_t now_us_ = 1000;
  std::string runs_;
  EventLoop loop_;
  Scheduler scheduler_{loop_, [this] { return now_us_; }};
  Scheduler::Task a_{scheduler_, [this] { runs_ += 'a'; }};
  Scheduler::Task b_{scheduler_, [this] { runs_ += 'b'; }};
};

using namespace std::chrono_literals;

TEST_F(SchedulerTest, TaskRunsOnceAtItsEarliestDeadline) {
  for (const auto delay : {3h, 2h, 4h}) a_.run_within(delay);
  b_.run_within(1h);
  EXPECT_EQ(advance(2h - 1us), "b");
  EXPECT_TRUE(a_.is_pending());
  EXPECT_EQ(advance(1us), "a");
  EXPECT_FALSE(a_.is_pending());
  EXPECT_EQ(advance(5h), "");
}

TEST_F(SchedulerTest, TaskThatIsAlwaysDueDoesNotStarveTheLoop) {
  Scheduler::Task busy(scheduler_, [&] {
    runs_ += 'c';
    busy.run_within(0s);
  });
  busy.run_within(0s);
  EXPECT_EQ(advance(1s), "c");
  EXPECT_EQ(advance(0s), "c");
}

TEST_F(SchedulerTest, DestroyedTaskDoesNotRun) {
  Scheduler::Task(scheduler_, [this] { runs_ += 'c'; }).run_within(1s);
  EXPECT_EQ(advance(2s), "");
}

// The clock stands still, as if the timer had fired early.
TEST_F(SchedulerTest, EachDeadlineNeedsOneLoopIteration) {
  a_.run_within(2ms);
  b_.run_within(1ms);
  loop_.run_once(false);
  EXPECT_EQ(runs_, "b");
  loop_.run_once(false);
  EXPECT_EQ(runs_, "ba");
}

}  // namespace
}  // namespace vxs::daemon
