#include "tests/support/vxenstored_process.hh"

#include <gtest/gtest-spi.h>
#include <gtest/gtest.h>
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cstdlib>
#include <stdexcept>

#include "tests/support/aged_store.hh"
#include "tests/support/daemon_ready.hh"
#include "tests/support/wire_client.hh"

namespace vxs::support {
namespace {

class VxenstoredProcessTest : public ::testing::Test {};

// Regression test: tests were skipped if the binary was missing, which looked like a pass.
TEST_F(VxenstoredProcessTest, Bug_MissingBinaryThrowsWithBuildHint) {
  const std::string build = required_env("VXS_BUILD_DIR");
  const TempDir empty;
  setenv("VXS_BUILD_DIR", empty.path().c_str(), 1);
  try {
    const VxenstoredProcess daemon;
    ADD_FAILURE() << "started although the binary is missing";
  } catch (const std::runtime_error& error) {
    EXPECT_NE(std::string(error.what()).find("ninja vxenstored"), std::string::npos)
        << error.what();
  }
  setenv("VXS_BUILD_DIR", build.c_str(), 1);
}

TEST_F(VxenstoredProcessTest, ContinuesTheAgedStore) {
  VxenstoredProcess daemon;
  restart_with_aged_store(daemon);
  WireClient client(daemon.socket_path());
  EXPECT_EQ(client.call(kRead, std::string("/aged/day") + '\0').payload, "180");
  EXPECT_FALSE(client.call(kWrite, std::string("/aged/day") + '\0' + "181").is_error());
  ASSERT_EQ(daemon.terminate(), 0);
  const std::string git = "git --git-dir " + daemon.history_dir();
  EXPECT_EQ(run_in_shell(git + " show pinned/aged:aged/day main:aged/day").text, "35\n181\n");
}

TEST_F(VxenstoredProcessTest, WritesFilesToPrivateDirectory) {
  const VxenstoredProcess daemon;
  WireClient client(daemon.socket_path());
  EXPECT_FALSE(client.call(kWrite, std::string("/a\0v", 4)).is_error());
  EXPECT_EQ(access(daemon.state_dir().c_str(), F_OK), 0);
  EXPECT_EQ(access(daemon.journal_dir().c_str(), F_OK), 0);
}

TEST_F(VxenstoredProcessTest, AcknowledgedWriteSurvivesKillAndRestart) {
  VxenstoredProcess daemon;
  const pid_t first = daemon.daemon_pid();
  WireClient(daemon.socket_path()).call(kWrite, std::string("/a\0v", 4));
  daemon.kill9();
  daemon.restart();
  EXPECT_NE(daemon.daemon_pid(), first);
  EXPECT_EQ(WireClient(daemon.socket_path()).call(kRead, zstrings({"/a"})).payload, "v");
}

TEST_F(VxenstoredProcessTest, LeavesNoProcessBehind) {
  std::optional<VxenstoredProcess> host(std::in_place);
  const pid_t daemon = host->daemon_pid(), history = host->history_pid();
  host->kill_supervisor();
  EXPECT_FALSE(has_exited(daemon));
  host.reset();
  EXPECT_TRUE(has_exited(daemon));
  EXPECT_TRUE(has_exited(history));
}

// The detection depends on log messages, so this fails if they are reworded.
TEST_F(VxenstoredProcessTest, CrashOfAnyProcessFailsTheTest) {
  using Process = VxenstoredProcess;
  for (const auto find : {&Process::supervisor_pid, &Process::daemon_pid, &Process::history_pid}) {
    std::optional<Process> host(std::in_place);
    const auto current = [&] { return (*host.*find)(); };
    const pid_t victim = current();
    ASSERT_EQ(::kill(victim, SIGABRT), 0);
    ASSERT_TRUE(eventually([&] { return !host->supervisor().running() || current() != victim; }));
    EXPECT_NONFATAL_FAILURE(host.reset(), "unexpected crash");
  }
}

TEST_F(VxenstoredProcessTest, SanitizerReportsAreNeverExpected) {
  for (const std::string report : {"==7==ERROR: AddressSanitizer: heap-use-after-free",
                                   "==7==ERROR: LeakSanitizer: detected memory leaks",
                                   "WARNING: ThreadSanitizer: data race (pid=7)",
                                   "tree.cc:1:2: runtime error: signed integer overflow"}) {
    EXPECT_EQ(find_crash_report("ready\n" + report, /*expects_crashes=*/true), report);
  }
}

TEST_F(VxenstoredProcessTest, TerminateExitsWithStatusZero) {
  VxenstoredProcess daemon;
  const auto status = daemon.terminate();
  ASSERT_TRUE(status);
  EXPECT_TRUE(WIFEXITED(*status) && WEXITSTATUS(*status) == 0) << daemon.output();
}

TEST_F(VxenstoredProcessTest, ReportsDaemonOutputOnInvalidOption) {
  VxenstoredOptions options;
  options.args = {"--no-such-option"};
  try {
    const VxenstoredProcess daemon(options);
    FAIL() << "started with an unknown option";
  } catch (const std::runtime_error& error) {
    EXPECT_NE(std::string(error.what()).find("no-such-option"), std::string::npos) << error.what();
  }
}

}  // namespace
}  // namespace vxs::support
