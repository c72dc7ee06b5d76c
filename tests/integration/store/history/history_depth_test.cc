// Guests control the depth of their nodes, so the cost of a record must be linear in its size
// rather than quadratic or cubic in the path depth.
#include <cstdio>
#include <ctime>

#include "tests/support/history/history_fixture.hh"

namespace vxs::history_test {
namespace {

constexpr int kDepth = 950;  // Allowed by the default quotas.

std::string deep_path(int depth) {
  std::string path;
  for (int i = 0; i < depth; ++i) path += "/d";
  return path;
}

class HistoryDepthTest : public HistoryFixture {
 protected:
  // Measures CPU time, so that other load on the machine does not affect the result.
  double flush_cpu_seconds() {
    const std::clock_t before = std::clock();
    flush();
    return static_cast<double>(std::clock() - before) / CLOCKS_PER_SEC;
  }

  // Compares the cost of the pending records with that of 1,000 writes to a shallow node.
  void expect_cheap_flush() {
    const double deep = flush_cpu_seconds();
    for (int i = 0; i < 1000; ++i) scenario.write("/k", std::to_string(i));
    const double shallow = flush_cpu_seconds();
    std::printf("%.1f ms, against %.1f ms for the shallow writes\n", deep * 1e3, shallow * 1e3);
    EXPECT_LT(deep, 80 * shallow);
  }
};

TEST_F(HistoryDepthTest, Bug_ConflictCreatingDeepPathTakesLinearTime) {
  scenario.write("/k", "0");
  scenario.write("/k", "1");
  flush();
  for (int i = 0; i < 3; ++i) {
    scenario.conflict(scenario.write_changes(scenario.at(1), deep_path(kDepth), "x"), 5, 1, "/k",
                      2);
  }
  expect_cheap_flush();
  EXPECT_EQ(git_ok(repository, "show failed^2:" + deep_path(kDepth).substr(1)), "x\n");
}

TEST_F(HistoryDepthTest, Bug_MergeCreatingDeepPathTakesLinearTime) {
  scenario.write("/k", "0");
  scenario.write("/k", "1");
  flush();
  for (int i = 0; i < 3; ++i) {
    scenario.commit(scenario.write_changes(scenario.tree(), deep_path(kDepth), "x"),
                    store::CommitKind::kMerge, 5, 1);
    scenario.remove("/d", 5);
  }
  expect_cheap_flush();
  EXPECT_EQ(image_of_commit(repository, "main"), image_of(scenario.tree()));
}

TEST_F(HistoryDepthTest, Bug_BranchWritingToDeepDirectoryTakesLinearTime) {
  scenario.write(deep_path(kDepth) + "/a", "0");
  scenario.write("/k", "1");
  flush();
  for (int i = 0; i < 200; ++i) {
    scenario.conflict({{store::ChangeKind::kWrite, deep_path(kDepth) + "/a", "x", {}, false}}, 5, 1,
                      "/k", 2);
  }
  expect_cheap_flush();
  EXPECT_EQ(git_ok(repository, "show failed^2:" + deep_path(kDepth).substr(1) + "/a"), "x\n");
}

}  // namespace
}  // namespace vxs::history_test
