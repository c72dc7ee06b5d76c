#include "store/base/text.hh"

#include <gtest/gtest.h>

#include <string_view>
#include <vector>

namespace vxs {
namespace {

using Fields = std::vector<std::string_view>;

TEST(Text, ConsumeUntilTakesOneFieldAtATime) {
  std::string_view text = "a,,b";
  EXPECT_EQ(consume_until(text, ','), "a");
  EXPECT_EQ(consume_until(text, ','), "");
  EXPECT_EQ(consume_until(text, ','), "b");
  EXPECT_EQ(text, "");
  EXPECT_EQ(consume_until(text, ','), "");
}

TEST(Text, ConsumePrefixAdvancesOnlyOnMatch) {
  std::string_view text = "dom7";
  EXPECT_FALSE(consume_prefix(text, "domain"));
  EXPECT_EQ(text, "dom7");
  EXPECT_TRUE(consume_prefix(text, "dom"));
  EXPECT_EQ(text, "7");
}

TEST(Text, SplitOnceUsesFirstSeparator) {
  const auto parts = split_once("a: b: c", ": ");
  ASSERT_TRUE(parts);
  EXPECT_EQ(parts->first, "a");
  EXPECT_EQ(parts->second, "b: c");
  EXPECT_FALSE(split_once("a:b", ": "));
}

TEST(Text, SplitKeepsEmptyFields) {
  EXPECT_EQ(split("a,,b,", ','), (Fields{"a", "", "b", ""}));
  EXPECT_EQ(split("", ','), Fields{""});
}

TEST(Text, SplitNonemptyDropsEmptyFields) {
  EXPECT_EQ(split_nonempty("/a//b/", '/'), (Fields{"a", "b"}));
  EXPECT_EQ(split_nonempty("", '/'), Fields{});
}

TEST(Text, SplitLinesDoesNotRequireFinalNewline) {
  EXPECT_EQ(split_lines("a\n\nb\n"), (Fields{"a", "", "b"}));
  EXPECT_EQ(split_lines("a\n\nb"), (Fields{"a", "", "b"}));
  EXPECT_EQ(split_lines(""), Fields{});
}

TEST(Text, TrimRemovesWhiteSpaceFromBothEnds) {
  EXPECT_EQ(trim(" \ta b\r\n"), "a b");
  EXPECT_EQ(trim(" \n"), "");
}

TEST(Text, SplitWordsSkipsRunsOfWhiteSpace) {
  using Words = std::vector<std::string_view>;
  EXPECT_EQ(split_words(" a\tbc \n d\n"), (Words{"a", "bc", "d"}));
  EXPECT_EQ(split_words("a"), Words{"a"});
  EXPECT_EQ(split_words(" \n"), Words{});
}

}  // namespace
}  // namespace vxs
