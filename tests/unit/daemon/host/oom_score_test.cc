// Uses positive values, because a negative one needs CAP_SYS_RESOURCE.
#include "daemon/process/oom_score.hh"

#include <gtest/gtest.h>

#include <string>

#include "store/base/subprocess.hh"

namespace vxs::process {
namespace {

int score_of_new_child() {
  return std::stoi(capture_output({.arguments = {"cat", "/proc/self/oom_score_adj"}}).value().text);
}

TEST(OomScore, IsRaisedOnlyForChildrenStartedInScope) {
  const int own = score_of_new_child();
  // Kubernetes gives best-effort containers this value.
  if (own == 1000) GTEST_SKIP() << "the score is already the highest";
  const Descriptor file = open_oom_score();
  {
    const ScopedOomScore raised(file, own + 1);
    EXPECT_EQ(score_of_new_child(), own + 1);
    const ScopedOomScore not_lowered(file, own);
    EXPECT_EQ(score_of_new_child(), own + 1);
  }
  EXPECT_EQ(score_of_new_child(), own);
}

}  // namespace
}  // namespace vxs::process
