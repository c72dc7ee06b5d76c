// Tests for parsing the command line that oxenstored passes to vxenstored in a live update.
//
// IDs such as H13 in test names refer to docs/internals/conformance.md.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <vector>

#include "daemon/update/from_oxenstored.hh"

namespace vxs::swap {
namespace {

using testing::ElementsAre;

std::optional<OxenstoredInvocation> parse(const std::vector<const char*>& args) {
  return parse_oxenstored_invocation(static_cast<int>(args.size()), args.data());
}

TEST(OxenstoredStart, H13_I3_TranslatesOptions) {
  const auto invocation =
      parse({"vxenstored", "--live", "--restart", "--pid-file", "/a b", "--no-fork",
             "--config-file", "/conf", "--no-access-log", "-T", "/trace", "--state-dir /s -E 5"});
  ASSERT_TRUE(invocation.has_value());
  EXPECT_FALSE(invocation->probe_only);
  EXPECT_EQ(invocation->config_file, "/conf");
  EXPECT_THAT(invocation->daemon_args, ElementsAre("vxenstored", "-U", "--pid-file", "/a b",
                                                   "--no-fork", "--state-dir", "/s", "-E", "5"));
  EXPECT_THAT(invocation->original_args,
              ElementsAre("vxenstored", "--live", "--restart", "--pid-file", "/a b", "--no-fork",
                          "--config-file", "/conf", "--no-access-log", "-T", "/trace"))
      << "oxenstored exits if it is given an unknown option";
}

TEST(OxenstoredStart, H13_TreatsHelpAsProbe) {
  EXPECT_TRUE(parse({"vxenstored", "--live", "--restart", "--help"})->probe_only);
  EXPECT_THAT(parse({"vxenstored", "--live", "--pid-file"})->daemon_args,
              ElementsAre("vxenstored", "-U", "--pid-file"));
  EXPECT_FALSE(parse({"vxenstored", "--help"}).has_value());
  EXPECT_FALSE(parse({"vxenstored", "-U", "--no-fork"}).has_value());
}

}  // namespace
}  // namespace vxs::swap
