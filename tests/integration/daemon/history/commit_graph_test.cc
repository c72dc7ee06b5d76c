// Tests the command in vxenstored-commit-graph.service, which indexes the history with stock git.
#include <cstdlib>
#include <string>

#include "tests/support/contents.hh"
#include "tests/support/history/history_fixture.hh"

namespace vxs::history_test {
namespace {

class CommitGraphUnit : public HistoryFixture {
 protected:
  CommitGraphUnit() {
    for (int i = 0; i < 30; ++i) {
      scenario.write("/tool/key" + std::to_string(i % 3), std::to_string(i));
    }
    flush();
  }
  /// Runs the unit's ExecStart command on the test repository and returns its exit status.
  int run() {
    const std::string unit = support::contents(std::string(std::getenv("VXS_SOURCE_DIR")) +
                                               "/systemd/vxenstored-commit-graph.service");
    const std::string key = "ExecStart=", default_path = "/var/lib/vxenstored/history.git";
    const std::size_t begin = unit.find(key) + key.size();
    std::string command = unit.substr(begin, unit.find('\n', begin) - begin);
    const std::size_t at = command.find(default_path);
    if (at == std::string::npos) return -1;
    command.replace(at, default_path.size(), "'" + repository + "'");
    const std::string installed = "/usr/lib/vxenstored";
    return shell(command.replace(0, installed.size(), "\"$VXS_SOURCE_DIR\"/systemd")).status;
  }
};

TEST_F(CommitGraphUnit, LetsGitLogSkipCommitsThatDoNotTouchPath) {
  ASSERT_EQ(run(), 0);
  EXPECT_EQ(git(repository, "commit-graph verify").status, 0);
  const std::string trace = scratch.path() + "/trace";
  const Output log = shell("GIT_TRACE2_PERF='" + trace + "' git -C '" + repository +
                           "' log --format=%H main -- tool/key1");
  EXPECT_EQ(lines(log.text).size(), 10U);
  const std::string statistics = shell("grep -o 'statistics:.*' '" + trace + "'").text;
  EXPECT_NE(statistics.find("\"filter_not_present\":0"), std::string::npos) << statistics;
  EXPECT_EQ(statistics.find("\"definitely_not\":0"), std::string::npos) << statistics;

  scenario.write("/tool/key1", "more");
  flush();
  ASSERT_EQ(run(), 0);
  EXPECT_EQ(git(repository, "commit-graph verify").status, 0);
  EXPECT_EQ(repository_errors(repository), "");
}

}  // namespace
}  // namespace vxs::history_test
