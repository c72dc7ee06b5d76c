#include "store/base/byte_size.hh"

#include <gtest/gtest.h>

#include <cstdint>
#include <string>

namespace vxs::store {
namespace {

constexpr std::uint64_t kKib = 1024, kMib = kKib * kKib, kGib = kMib * kKib, kTib = kGib * kKib;

TEST(FormatSize, UsesBinaryUnitsAndAtMostOneDecimal) {
  EXPECT_EQ(format_size(0), "0 B");
  EXPECT_EQ(format_size(1023), "1023 B");
  EXPECT_EQ(format_size(kKib), "1 KiB");
  EXPECT_EQ(format_size(34 * kKib + 1), "34 KiB");
  EXPECT_EQ(format_size(3 * kMib / 2), "1.5 MiB");
  EXPECT_EQ(format_size(8 * kGib), "8 GiB");
  EXPECT_EQ(format_size(2048 * kTib), "2048 TiB");
  EXPECT_EQ(format_size(UINT64_MAX), "16777216 TiB");
}

TEST(FormatSize, RoundsUpToTheNextUnit) {
  EXPECT_EQ(format_size(kMib - 100), "1023.9 KiB");
  EXPECT_EQ(format_size(kMib - 1), "1 MiB");
}

TEST(ParseSize, AcceptsBinaryAndDecimalUnits) {
  EXPECT_EQ(parse_size("0"), 0U);
  EXPECT_EQ(parse_size("512B"), 512U);
  for (const char* text : {"8G", "8g", "8GiB", "8 GiB", "8gib", "8192M"}) {
    EXPECT_EQ(parse_size(text), 8 * kGib) << text;
  }
  EXPECT_EQ(parse_size("1.5 MiB"), 3 * kMib / 2);
  EXPECT_EQ(parse_size("2T"), 2 * kTib);
  EXPECT_EQ(parse_size("1kB"), 1000U);
  EXPECT_EQ(parse_size("10GB"), 10'000'000'000U);
}

TEST(ParseSize, RejectsInvalidText) {
  for (const char* text : {"", "8", "8 ", "G", "-1G", "+1G", " 1G", "1G ", "1  G", ".5G", "1e3K",
                           "1P", "1Gi", "1GiBs", "1iB", "5%", "inf", "0x10K"}) {
    EXPECT_EQ(parse_size(text), std::nullopt) << text;
  }
}

TEST(ParseSize, RejectsOverflow) {
  EXPECT_EQ(parse_size("8388607T"), 8388607 * kTib);
  EXPECT_EQ(parse_size("8388608T"), std::nullopt);
  EXPECT_EQ(parse_size(std::string(400, '9') + "B"), std::nullopt);
}

TEST(ByteSize, WholeUnitsRoundTripExactly) {
  for (const std::uint64_t unit : {std::uint64_t{1}, kKib, kMib, kGib, kTib}) {
    for (std::uint64_t count = 0; count <= 1024; ++count) {
      ASSERT_EQ(parse_size(format_size(count * unit)), count * unit);
    }
  }
}

TEST(ByteSize, OtherSizesRoundTripToTheSameText) {
  for (std::uint64_t bytes = 1; bytes < 1000 * kTib; bytes += bytes / 37 + 1) {
    const std::string text = format_size(bytes);
    const auto parsed = parse_size(text);
    ASSERT_TRUE(parsed) << text;
    EXPECT_EQ(format_size(parsed.value_or(0)), text);
    EXPECT_NEAR(static_cast<double>(parsed.value_or(0)) / static_cast<double>(bytes), 1, 0.05);
  }
}

}  // namespace
}  // namespace vxs::store
