#include "store/base/duration.hh"

#include <gtest/gtest.h>

namespace vxs {
namespace {

using namespace std::chrono_literals;

TEST(Duration, ParsesUnitsFractionsAndSums) {
  EXPECT_EQ(parse_duration("0"), 0ms);
  EXPECT_EQ(parse_duration("500ms"), 500ms);
  EXPECT_EQ(parse_duration("1.001s"), 1001ms);
  EXPECT_EQ(parse_duration("2w"), 336h);
  for (const char* text : {"90m", "1.5h", "1h 30min", "90 minutes", "1.hour.30.minutes"}) {
    EXPECT_EQ(parse_duration(text), 90min) << text;
  }
}

TEST(Duration, RejectsInvalidText) {
  for (const char* text : {"", "5", "s", "-1s", " 1s", "1h30", "1x", "1e3s", "0.1ms", "101y"}) {
    EXPECT_EQ(parse_duration(text), std::nullopt) << text;
  }
  EXPECT_EQ(parse_duration(std::string(400, '9') + "s"), std::nullopt);
}

TEST(Duration, FormatsExactlyInLargestUnit) {
  for (const char* text : {"0", "1500ms", "90s", "5m", "36h", "7d", "36600d"}) {
    EXPECT_EQ(format_duration(parse_duration(text).value()), text);
  }
}

TEST(Duration, RangeIncludesItsLimits) {
  const DurationRange range{100ms, 5s};
  EXPECT_EQ(range.parse("100ms"), 100ms);
  EXPECT_EQ(range.parse("5s"), 5s);
  EXPECT_EQ(range.parse("99ms"), std::nullopt);
  EXPECT_EQ(range.parse("5001ms"), std::nullopt);
  EXPECT_EQ(range.describe(), "a duration from 100ms to 5s with a unit (ms, s, m, h or d)");
}

}  // namespace
}  // namespace vxs
