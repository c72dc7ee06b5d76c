#include "tools/vxs/selection/grep_pattern.hh"

#include <gtest/gtest.h>

#include <array>
#include <random>
#include <span>
#include <string>

#include "tests/support/long_run.hh"

namespace vxs::tools {
namespace {

std::string random_concatenation(std::mt19937& random, std::span<const char* const> pieces) {
  std::string text;
  for (auto count = 1 + random() % 6; count > 0; --count) text += pieces[random() % pieces.size()];
  return text;
}

TEST(GrepPatternTest, ExcludesTextsThatLackALiteral) {
  const auto pattern =
      GrepPattern::compile("needle.*x|pa[nN]ic\\.log", /*ignore_case=*/true).value();
  EXPECT_TRUE(pattern.may_be_found_in("a NEEDLE"));
  EXPECT_TRUE(pattern.may_be_found_in("ic.log"));
  EXPECT_FALSE(pattern.may_be_found_in("a needl, and a panic"));
}

TEST(GrepPatternTest, NeverExcludesAMatch) {
  constexpr std::array kAtoms{"a",   "b",    "ab",    "B",   ".",   "*",    "+",
                              "?",   "|",    "(",     ")",   "^",   "$",    "{0,1}",
                              "{2}", "[a|]", "[]b]",  "\\.", "\\|", "\\w",  "\\b",
                              "]",   "\\(",  "(a|b)", "\\<", "}",   "\\\\", "[[:alpha:]]"};
  constexpr std::array kLetters{"a", "b", "A", "B", ".", "|", "(", ")", " ", "]", "}", "\\", "w"};
  std::mt19937 random(support::run_seed(1));
  int matches = 0;
  for (int i = 0; i < 5000; ++i) {
    const std::string text = random_concatenation(random, kAtoms);
    const auto pattern = GrepPattern::compile(text, i % 2 == 0);
    for (int j = 0; pattern && j < 20; ++j) {
      const std::string subject = random_concatenation(random, kLetters);
      if (!pattern->is_found_in(subject)) continue;
      ++matches;
      ASSERT_TRUE(pattern->may_be_found_in(subject)) << text << " in " << subject;
    }
  }
  EXPECT_GT(matches, 5000);
}

}  // namespace
}  // namespace vxs::tools
