#include <gtest/gtest.h>

#include "replication/copies/copies.hh"

namespace vxs::replication {
namespace {

TEST(HistoryAgeMeter, AgeGrowsWhileTheHistoryLagsOrTheDaemonIsSilent) {
  const auto at = [](int us) {
    return HistoryAgeMeter::Clock::time_point(std::chrono::microseconds(us));
  };
  HistoryAgeMeter meter;
  meter.sample(10, 5, at(0));
  EXPECT_LT(meter.age_us(at(1)), 0);
  meter.sample(20, 10, at(5));
  meter.sample(30, 10, at(10));
  EXPECT_EQ(meter.age_us(at(11)), 11);
  meter.sample(30, 25, at(15));
  EXPECT_EQ(meter.age_us(at(15)), 10);
  meter.sample(30, 30, at(20));
  EXPECT_EQ(meter.age_us(at(20)), 0);
  EXPECT_EQ(meter.age_us(at(90)), 70);
}

}  // namespace
}  // namespace vxs::replication
