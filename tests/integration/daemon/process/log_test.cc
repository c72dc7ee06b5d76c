// Tests that log messages reach the right destination.
#include <gmock/gmock.h>
#include <signal.h>

#include "tests/integration/daemon/process/tiny_daemon.hh"
#include "tests/support/contents.hh"
#include "tests/support/processes.hh"

namespace vxs::testing_shell {
namespace {

class Log : public TinyDaemonTest {};

TEST_F(Log, ForegroundWritesTimeLevelAndTextToStandardError) {
  support::ChildProcess daemon = start_ready({});
  EXPECT_THAT(output(),
              ::testing::MatchesRegex("[0-9-]+T[0-9:]+[.][0-9]+[+-][0-9:]+ info: ready\n"));
}

TEST_F(Log, FlushesQueuedLinesOnCleanShutdown) {
  support::ChildProcess daemon = start_ready({});
  daemon.signal(SIGTERM);
  EXPECT_EQ(exit_code(daemon), 0);
  EXPECT_THAT(output(), ::testing::HasSubstr("info: exiting\n"));
}

TEST_F(Log, DaemonModeWritesNothingToStandardError) {
  support::ChildProcess parent = start({"-F", temp_path("pid")});
  ASSERT_EQ(exit_code(parent), 0);
  const int pid = std::atoi(support::contents(temp_path("pid")).c_str());
  ASSERT_GT(pid, 0);
  ::kill(pid, SIGTERM);
  EXPECT_TRUE(eventually([&] { return support::has_exited(pid); }));
  EXPECT_EQ(output(), "");
}

}  // namespace
}  // namespace vxs::testing_shell
