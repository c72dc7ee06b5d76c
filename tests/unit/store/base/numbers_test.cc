#include "store/base/numbers.hh"

#include <gtest/gtest.h>

#include <cstdint>
#include <string_view>

namespace vxs {
namespace {

TEST(Numbers, ParseIntegerAcceptsExactlyTheRangeOfItsType) {
  EXPECT_EQ(parse_integer<std::uint16_t>("65535"), 65535);
  EXPECT_EQ(parse_integer<std::uint16_t>("65536"), std::nullopt);
  EXPECT_EQ(parse_integer<std::uint16_t>("-1"), std::nullopt);
  EXPECT_EQ(parse_integer<std::int16_t>("-32768"), -32768);
  EXPECT_EQ(parse_integer<int>("007"), 7);
  EXPECT_EQ(parse_integer<int>("fF", 16), 255);
}

TEST(Numbers, ParseIntegerRejectsOtherCharacters) {
  for (const char* text : {"", " 1", "1 ", "+1", "-", "1x", "0x1", "1.0"}) {
    EXPECT_EQ(parse_integer<int>(text), std::nullopt) << text;
  }
}

TEST(Numbers, ConsumeIntegerAdvancesOnlyOnSuccess) {
  std::string_view text = "300ms";
  EXPECT_EQ(consume_integer<std::uint8_t>(text), std::nullopt);
  EXPECT_EQ(text, "300ms");
  EXPECT_EQ(consume_integer<int>(text), 300);
  EXPECT_EQ(text, "ms");
}

TEST(Numbers, ConsumeDecimalStopsAtExponent) {
  std::string_view text = "1.5e3";
  EXPECT_EQ(consume_decimal(text), 1.5);
  EXPECT_EQ(text, "e3");
}

TEST(Numbers, ConsumeDecimalRequiresLeadingDigit) {
  for (const std::string_view original : {"", ".5", "-1", "inf", "nan"}) {
    std::string_view text = original;
    EXPECT_EQ(consume_decimal(text), std::nullopt) << original;
    EXPECT_EQ(text, original);
  }
}

}  // namespace
}  // namespace vxs
