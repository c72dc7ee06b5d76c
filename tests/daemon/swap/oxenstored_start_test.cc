// Tests for parsing the command line that oxenstored passes to vxenstored in a live update.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <vector>

#include "daemon/update/from_oxenstored.hh"

namespace vxs::swap {
namespace {

using testing::ElementsAre;

std::optional<Oxenstored> started_with(const std::vector<const char*>& words) {
  return started_by_oxenstored(static_cast<int>(words.size()), words.data());
}

TEST(OxenstoredStart, H13_I3_TranslatesOptions) {
  const auto start = started_with({"vxenstored", "--live", "--restart", "--pid-file", "/a b",
                                   "--no-fork", "--config-file", "/conf", "--no-access-log", "-T",
                                   "/trace", "--state-dir /s -E 5"});
  ASSERT_TRUE(start.has_value());
  EXPECT_FALSE(start->only_asks);
  EXPECT_EQ(start->config_file, "/conf");
  EXPECT_THAT(start->words, ElementsAre("vxenstored", "-U", "--pid-file", "/a b", "--no-fork",
                                        "--state-dir", "/s", "-E", "5"));
  EXPECT_THAT(start->own,
              ElementsAre("vxenstored", "--live", "--restart", "--pid-file", "/a b", "--no-fork",
                          "--config-file", "/conf", "--no-access-log", "-T", "/trace"))
      << "oxenstored exits if it is given an unknown option";
}

TEST(OxenstoredStart, H13_TreatsHelpAsProbe) {
  EXPECT_TRUE(started_with({"vxenstored", "--live", "--restart", "--help"})->only_asks);
  EXPECT_THAT(started_with({"vxenstored", "--live", "--pid-file"})->words,
              ElementsAre("vxenstored", "-U", "--pid-file"));
  EXPECT_FALSE(started_with({"vxenstored", "--help"}).has_value());
  EXPECT_FALSE(started_with({"vxenstored", "-U", "--no-fork"}).has_value());
}

}  // namespace
}  // namespace vxs::swap
