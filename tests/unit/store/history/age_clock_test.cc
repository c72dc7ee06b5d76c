// Tests the clock that decides when changes expire, and which a wrong system clock must not hurry.
#include "store/history/format/age_clock.hh"

#include <gtest/gtest.h>

namespace vxs::store {
namespace {

class AgeClockTest : public testing::Test {
 protected:
  static constexpr std::int64_t kDay = AgeClock::kDayUs, kHour = kDay / 24, kStart = 20'000 * kDay;

  void SetUp() override { pass(0); }
  void pass(std::int64_t duration) {
    reading_.uptime_us += duration;
    (void)step(duration);
  }
  /// Returns the correction.
  std::pair<std::int64_t, std::int64_t> step(std::int64_t size) {
    reading_.system_us += size;
    const AgeClock::Correction correction = clock_.advance(reading_);
    return {correction.since_us, correction.by_us};
  }

  AgeClock clock_{kStart};
  AgeClock::Reading reading_{kStart, 0, "boot"};
};

TEST_F(AgeClockTest, JumpAheadCountsOnlyAfterADayOfUptime) {
  (void)step(kDay);
  EXPECT_EQ(clock_.trusted_us(), kStart + kDay);
  (void)step(400 * kDay);
  pass(23 * kHour);
  EXPECT_EQ(clock_.trusted_us(), kStart + kDay);
  EXPECT_EQ(clock_.wait_us(), kHour);
  pass(kHour);
  EXPECT_EQ(clock_.trusted_us(), kStart + 402 * kDay);
}

TEST_F(AgeClockTest, JumpThatIsUndoneInTimeLeavesNoTrace) {
  (void)step(400 * kDay);
  pass(kHour);
  (void)step(-400 * kDay);
  EXPECT_EQ(clock_.trusted_us(), kStart + kHour);
  EXPECT_EQ(clock_.now_us(), kStart + kHour);
}

TEST_F(AgeClockTest, TimeContinuesWhileTheSystemClockIsSetBack) {
  pass(kHour);
  (void)step(-30 * kDay);
  pass(kHour);
  EXPECT_EQ(clock_.now_us(), kStart + 2 * kHour);
  EXPECT_EQ(step(33 * kDay), std::pair(kStart + kHour, 3 * kDay));
  EXPECT_EQ(clock_.now_us(), clock_.system_us());
}

TEST_F(AgeClockTest, HistoryFromALaterTimeShowsThatTheClockIsSetBack) {
  clock_ = AgeClock(kStart, kStart + 30 * kDay);
  pass(0);
  EXPECT_EQ(clock_.now_us(), kStart + 30 * kDay);
  EXPECT_EQ(step(33 * kDay), std::pair(kStart + 30 * kDay, 3 * kDay));
}

}  // namespace
}  // namespace vxs::store
