// Tests the parsing of request arguments.
//
// IDs such as B0 in test names refer to docs/internals/conformance.md.

#include "protocol/arguments.hh"

#include <gtest/gtest.h>

#include <limits>
#include <string>
#include <vector>

#include "tests/support/protocol/bytes.hh"

namespace vxs::protocol {
namespace {

TEST(Arguments, B0_7_OneArgumentAcceptsSingleTerminatedString) {
  EXPECT_EQ(one_argument(bytes("/x\0")), "/x");
  EXPECT_EQ(one_argument(bytes("\0")), "");
}

TEST(Arguments, B0_7_OneArgumentRejectsMissingOrExtraNul) {
  for (const std::string_view bad :
       {bytes(""), bytes("/x"), bytes("/x\0\0"), bytes("\0\0"), bytes("/x\0y"), bytes("/x\0y\0")}) {
    const auto result = one_argument(bad);
    ASSERT_FALSE(result.has_value());
    EXPECT_EQ(result.error(), ErrorCode::kInval);
  }
}

TEST(Arguments, B2_WriteSplitsAtFirstNulAndPreservesValue) {
  const auto split = split_first(bytes("/x\0a\0b\0\0"));
  ASSERT_TRUE(split.has_value());
  EXPECT_EQ(split->first, "/x");
  EXPECT_EQ(split->rest, bytes("a\0b\0\0"));
  EXPECT_EQ(split_first(bytes("/x\0"))->rest, "");
  EXPECT_EQ(split_first(bytes("/x")).error(), ErrorCode::kInval);
  EXPECT_EQ(split_first("").error(), ErrorCode::kInval);
}

TEST(Arguments, B8_1_CountsNulTerminatedStrings) {
  EXPECT_EQ(count_strings(""), 0U);
  EXPECT_EQ(count_strings("abc"), 0U);
  EXPECT_EQ(count_strings(bytes("/x\0")), 1U);
  EXPECT_EQ(count_strings(bytes("/x\0n0")), 1U);
  EXPECT_EQ(count_strings(bytes("/x\0n0\0")), 2U);
  EXPECT_EQ(count_strings(bytes("\0\0\0")), 3U);
}

TEST(Arguments, B6_DirectoryPartNeedsExactlyTwoStrings) {
  EXPECT_EQ(split_strings<2>(bytes("/x\0")).count, 1U);
  EXPECT_EQ(split_strings<2>(bytes("/x\0"
                                   "0"))
                .count,
            1U);
  EXPECT_EQ(split_strings<2>(bytes("/x\0"
                                   "0\0"
                                   "1\0"))
                .count,
            3U);
  const auto good =
      split_strings<2>(bytes("/x\0"
                             "42\0"));
  EXPECT_EQ(good.count, 2U);
  EXPECT_EQ(good.items[0], "/x");
  EXPECT_EQ(good.items[1], "42");
}

TEST(Arguments, B9_WatchSplitsUpToThreeStringsAndCountsExtras) {
  EXPECT_EQ(split_strings<3>(bytes("/x\0tok\0")).count, 2U);
  const auto three =
      split_strings<3>(bytes("/x\0tok\0"
                             "1\0"));
  EXPECT_EQ(three.count, 3U);
  EXPECT_EQ(three.items[2], "1");
  EXPECT_EQ(split_strings<3>(bytes("/x\0tok\0"
                                   "1\0z\0"))
                .count,
            4U);
}

TEST(Arguments, B9_TokenMayBeEmptyOrBinary) {
  EXPECT_EQ(split_strings<3>(bytes("/x\0\0")).items[1], "");
  EXPECT_EQ(split_strings<3>(bytes("/x\0\xff\x01\n\0")).items[1], "\xff\x01\n");
}

TEST(Arguments, B0_7_IgnoresBytesAfterLastNul) {
  const auto strings = split_strings<3>(bytes("/x\0tok\0rest"));
  EXPECT_EQ(strings.count, 2U);
  EXPECT_EQ(strings.items[2], "");
}

TEST(Arguments, L17_IntroduceCountsExtraStrings) {
  const auto strings =
      split_strings<3>(bytes("5\0"
                             "17\0"
                             "2\0more\0\0"));
  EXPECT_EQ(strings.count, 5U);
  EXPECT_EQ(strings.items[0], "5");
  EXPECT_EQ(strings.items[2], "2");
}

TEST(Arguments, B14_DomIdIsDecimalUpTo65535) {
  EXPECT_EQ(parse_domid("0", EmptyDomId::kReject), 0);
  EXPECT_EQ(parse_domid("32752", EmptyDomId::kReject), kDomIdSelf);
  EXPECT_EQ(parse_domid("65535", EmptyDomId::kReject), 65535);
  for (const std::string_view bad : {"65536", "99999999999999999999999", "18446744073709551616",
                                     "-1", "+1", " 1", "1 ", "0x1", "1a", "a", "-", "1.0"}) {
    EXPECT_EQ(parse_domid(bad, EmptyDomId::kReject), tl::unexpected(ErrorCode::kInval)) << bad;
    EXPECT_EQ(parse_domid(bad, EmptyDomId::kIsZero), tl::unexpected(ErrorCode::kInval)) << bad;
  }
}

TEST(Arguments, B14_DomIdRejectsEmbeddedNul) {
  EXPECT_FALSE(parse_domid(bytes("1\0"), EmptyDomId::kReject).has_value());
}

TEST(Arguments, B18_EmptyDomIdIsZeroOnlyIfRequested) {
  EXPECT_EQ(parse_domid("", EmptyDomId::kIsZero), 0);
  EXPECT_EQ(parse_domid("", EmptyDomId::kReject).error(), ErrorCode::kInval);
}

TEST(Arguments, B18_IgnoresLeadingZeros) {
  EXPECT_EQ(parse_domid("007", EmptyDomId::kIsZero), 7);
  EXPECT_EQ(parse_domid(std::string(4000, '0') + "65535", EmptyDomId::kReject), 65535);
  EXPECT_FALSE(parse_domid("0000065536", EmptyDomId::kReject).has_value());
}

TEST(Arguments, L18_DecimalEnforcesMaximum) {
  constexpr auto kMax = std::numeric_limits<std::uint64_t>::max();
  EXPECT_EQ(parse_decimal("18446744073709551615", kMax), kMax);
  EXPECT_FALSE(parse_decimal("18446744073709551616", kMax).has_value());
  EXPECT_FALSE(parse_decimal("184467440737095516150", kMax).has_value());
  EXPECT_EQ(parse_decimal("7", 7), 7U);
  EXPECT_FALSE(parse_decimal("8", 7).has_value());
  EXPECT_EQ(parse_decimal("0", 0), 0U);
  EXPECT_FALSE(parse_decimal("1", 0).has_value());
}

TEST(Arguments, B6_ParsesOffsetLeniently) {
  EXPECT_EQ(parse_part_offset("0"), 0U);
  EXPECT_EQ(parse_part_offset("4096"), 4096U);
  EXPECT_EQ(parse_part_offset(" \t+12junk"), 12U);
  EXPECT_EQ(parse_part_offset("junk"), 0U);
  EXPECT_EQ(parse_part_offset(""), 0U);
  EXPECT_EQ(parse_part_offset("-0"), 0U);
  EXPECT_EQ(parse_part_offset("0x10"), 0U);
}

TEST(Arguments, B6_NegativeOrHugeOffsetIsPastEnd) {
  EXPECT_EQ(parse_part_offset("-1"), std::numeric_limits<std::uint64_t>::max());
  EXPECT_GE(parse_part_offset("99999999999999999999999999"),
            std::uint64_t{std::numeric_limits<std::int64_t>::max()});
}

TEST(Arguments, B6_LenientParsingSaturates) {
  constexpr auto kMax = std::numeric_limits<std::int64_t>::max();
  constexpr auto kMin = std::numeric_limits<std::int64_t>::min();
  EXPECT_EQ(parse_lenient("9223372036854775807"), kMax);
  EXPECT_EQ(parse_lenient("9223372036854775808"), kMax);
  EXPECT_EQ(parse_lenient("-9223372036854775807"), -kMax);
  EXPECT_EQ(parse_lenient("-9223372036854775808"), kMin);
  EXPECT_EQ(parse_lenient("-9223372036854775809"), kMin);
  EXPECT_EQ(parse_lenient("--1"), 0);
  EXPECT_EQ(parse_lenient("+ 1"), 0);
}

TEST(Arguments, B9_DepthIsLenientAndNegativeIsEinval) {
  EXPECT_EQ(parse_watch_depth("0"), 0U);
  EXPECT_EQ(parse_watch_depth("1"), 1U);
  EXPECT_EQ(parse_watch_depth(" 3x"), 3U);
  EXPECT_EQ(parse_watch_depth("x"), 0U);
  EXPECT_EQ(parse_watch_depth("99999999999999"), kMaxWatchDepth);
  EXPECT_EQ(parse_watch_depth("-1"), tl::unexpected(ErrorCode::kInval));
  EXPECT_EQ(parse_watch_depth("-99999999999999999999"), tl::unexpected(ErrorCode::kInval));
  EXPECT_EQ(parse_watch_depth("-0"), 0U);
}

TEST(Arguments, LenientParsingSkipsOnlyWhitespace) {
  EXPECT_EQ(parse_lenient("\t\r 7"), 7);
  EXPECT_EQ(parse_lenient("\b7"), 0);
}

}  // namespace
}  // namespace vxs::protocol
