// Tests for starting a second daemon while one is running. The second start succeeds without doing
// anything if the first daemon serves the same store, and fails otherwise. This must hold even
// while the first daemon is restarting or shutting down.
//
// IDs such as I8 in test names refer to docs/internals/conformance.md.
#include <fcntl.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <memory>
#include <sstream>
#include <string>
#include <utility>
#include <vector>

#include "tests/support/contents.hh"
#include "tests/support/daemon_ready.hh"
#include "tests/support/eventually.hh"
#include "tests/support/stock_daemon.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/wire_client.hh"

namespace vxs {
namespace {

using support::WireClient;
using support::zstrings;
using testing::AllOf;
using testing::HasSubstr;

using support::contents;

std::string format_pid(pid_t pid) { return "pid " + std::to_string(pid) + " ("; }

struct Outcome {
  int status = -1;  ///< exit status, or -1 if the process did not exit normally
  std::string text;
};

/// Returns a command line that starts a daemon with the same paths as `first`,
/// followed by `args`. If an option is repeated, the last value wins.
support::Command second_daemon_command(const support::VxenstoredProcess& first,
                                       const std::vector<std::string>& args,
                                       const std::string& output, const std::string& run_dir = "") {
  support::Command command;
  command.argv = {support::required_env("VXS_BUILD_DIR") + "/daemon/vxenstored",
                  "--xen",
                  "off",
                  "--state-dir",
                  first.state_dir(),
                  "--journal-dir",
                  first.journal_dir(),
                  "--pid-file",
                  first.dir() + "/pid"};
  command.argv.insert(command.argv.end(), args.begin(), args.end());
  command.env = {{"XENSTORED_RUNDIR", run_dir.empty() ? first.dir() : run_dir}};
  command.unset = {"XENSTORED_PATH", "NOTIFY_SOCKET"};
  command.output = output;
  command.is_group = true;
  return command;
}

Outcome start_second_daemon(const support::VxenstoredProcess& first,
                            const std::vector<std::string>& args, const std::string& run_dir = "") {
  const support::TempDir files;
  const auto command = second_daemon_command(first, args, files.path() + "/output", run_dir);
  support::ChildProcess second(command);
  const auto status = second.wait(std::chrono::seconds(60));
  return {.status = status && WIFEXITED(*status) ? WEXITSTATUS(*status) : -1,
          .text = contents(command.output)};
}

/// Returns true if a connection to the socket of `first` is waiting to be accepted.
bool has_waiting_client(const support::VxenstoredProcess& first) {
  std::istringstream sockets(contents("/proc/net/unix"));
  for (std::string line; std::getline(sockets, line);) {
    // Such a socket has no inode yet.
    if (line.find(" 0 " + first.dir() + '/') != std::string::npos) return true;
  }
  return false;
}

class SecondStart : public testing::Test {
 protected:
  // Waits for a reply, which proves that the supervisor holds the daemon's locks. The daemon passes
  // the locks in messages, and the supervisor reads those messages before it accepts `client_`.
  SecondStart() { expect_served(); }

  support::VxenstoredProcess first_{{.parent_dir = "/dev/shm"}};
  WireClient client_{first_.socket_path()};

  void expect_served() {
    EXPECT_EQ(client_.call(support::kRead, zstrings({"/"})).error(), "");
    EXPECT_EQ(contents(first_.dir() + "/pid"), std::to_string(first_.supervisor_pid()) + "\n");
  }
};

TEST_F(SecondStart, Bug_I8_SucceedsIfStoreIsAlreadyServed) {
  const std::vector<std::vector<std::string>> variants{{}, {"--no-fork"}};
  for (const auto& args : variants) {
    const auto second = start_second_daemon(first_, args);
    EXPECT_EQ(second.status, 0) << second.text;
    EXPECT_THAT(second.text,
                AllOf(HasSubstr("already served"), HasSubstr(format_pid(first_.supervisor_pid()))));
    expect_served();
  }
}

TEST_F(SecondStart, Bug_I8_SucceedsWhileDaemonIsRestarting) {
  first_.kill_and_hold();
  const support::TempDir files;
  const std::string output = files.path() + "/output";
  support::ChildProcess second(second_daemon_command(first_, {}, output));
  EXPECT_TRUE(support::eventually([&] { return has_waiting_client(first_); }));
  EXPECT_FALSE(second.wait(std::chrono::milliseconds(500)))
      << "the second start must wait for the daemon to reply";
  first_.resume_supervisor();
  EXPECT_EQ(second.wait(support::kDefaultTimeout), 0) << contents(output);
  expect_served();
}

// The supervisor still accepts connections while the daemon is stopped.
TEST_F(SecondStart, Bug_I8_FailsIfDaemonIsUnresponsive) {
  const pid_t daemon = first_.daemon_pid();
  ASSERT_EQ(::kill(daemon, SIGSTOP), 0);
  const auto second = start_second_daemon(first_, {});
  ASSERT_EQ(::kill(daemon, SIGCONT), 0);
  EXPECT_EQ(second.status, 1) << second.text;
  EXPECT_THAT(second.text, HasSubstr("no reply on socket"));
}

// Regression test: the second start reported success, and the host was left without Xenstore once
// the first daemon had exited.
TEST_F(SecondStart, Bug_I8_TakesOverFromDaemonThatIsShuttingDown) {
  ASSERT_EQ(client_.call(support::kWrite, zstrings({"/data"}) + "1").error(), "");
  const pid_t daemon = first_.daemon_pid();
  support::stop_process(daemon);
  first_.supervisor().signal(SIGTERM);
  support::wait_until_asleep(first_.supervisor_pid());  // It has forwarded the signal.
  support::stop_process(first_.supervisor_pid());
  const support::TempDir files;
  const std::string output = files.path() + "/output";
  support::ChildProcess second(second_daemon_command(first_, {"--no-fork"}, output));
  EXPECT_TRUE(support::eventually([&] { return has_waiting_client(first_); }));
  first_.resume_supervisor();
  support::wait_until_asleep(first_.supervisor_pid());
  ASSERT_EQ(::kill(daemon, SIGCONT), 0);
  EXPECT_EQ(first_.supervisor().wait(support::kDefaultTimeout), 0);
  ASSERT_NO_THROW(support::wait_for_daemon_ready(second, first_.socket_path(), output,
                                                 support::kDefaultTimeout));
  WireClient client(first_.socket_path());
  EXPECT_EQ(client.call(support::kRead, zstrings({"/data"})).payload, "1");
  second.signal(SIGTERM);
  EXPECT_EQ(second.wait(support::kDefaultTimeout), 0);
}

// A clean-up job can delete the files of a running daemon.
TEST_F(SecondStart, Bug_I8_SucceedsAfterDaemonFilesWereRemoved) {
  const std::vector<std::vector<std::string>> removed{
      {"pid"}, {".vxenstored/journal", "socket", ".vxenstored/socket.lock"}, {"state"}};
  for (const auto& files : removed) {
    SCOPED_TRACE(files.front());
    const pid_t old_daemon = first_.daemon_pid();  // It restarts if its journal is removed.
    for (const auto& file : files) support::remove_busy_directory(first_.dir() + "/" + file);
    const auto second = start_second_daemon(first_, {});
    EXPECT_EQ(second.status, 0) << second.text;
    // A rebound socket reports the daemon's pid until it has been passed to the supervisor.
    EXPECT_THAT(second.text, testing::AnyOf(HasSubstr(format_pid(first_.supervisor_pid())),
                                            HasSubstr(format_pid(old_daemon)),
                                            HasSubstr(format_pid(first_.daemon_pid()))));
    EXPECT_EQ(client_.call(support::kRead, zstrings({"/"})).error(), "");
  }
}

// The listening socket was bound by the daemon that crashed, not by its successor.
TEST_F(SecondStart, Bug_I8_SucceedsAfterDaemonCrash) {
  first_.kill_daemon();
  const auto second = start_second_daemon(first_, {});
  EXPECT_EQ(second.status, 0) << second.text;
}

TEST(SecondStartWithoutStateDirectory, Bug_I8_SucceedsOnceStateDirectoryCanBeCreated) {
  const support::TempDir scratch("/dev/shm");
  const std::string state = scratch.path() + "/state";
  std::ofstream(state) << "not a directory";
  const support::VxenstoredProcess first(
      {.args = {"--state-dir", state}, .parent_dir = "/dev/shm"});
  std::filesystem::remove(state);
  const auto second = start_second_daemon(first, {"--state-dir", state});
  EXPECT_EQ(second.status, 0) << second.text;
}

// The running daemon continues to use the configuration that it has already loaded.
TEST_F(SecondStart, Bug_I8_SucceedsWithInvalidConfigurationIfAlreadyServed) {
  const std::string file = first_.dir() + "/faulty.toml";
  std::ofstream(file) << "no-such-key = 1\n";
  const std::vector<std::vector<std::string>> variants{{"--config", file},
                                                       {"--config", file, "--no-fork"}};
  for (const auto& args : variants) {
    const auto second = start_second_daemon(first_, args);
    EXPECT_EQ(second.status, 0) << second.text;
    EXPECT_THAT(second.text, AllOf(HasSubstr("no-such-key"), HasSubstr("already served")));
    EXPECT_EQ(start_second_daemon(first_, args, first_.dir() + "/elsewhere").status, 1);
  }
}

TEST_F(SecondStart, FailsWithDifferentDirectoryOrPidFile) {
  for (const std::string option : {"--state-dir", "--journal-dir", "--pid-file"}) {
    const auto second = start_second_daemon(first_, {option, first_.dir() + "/other"});
    EXPECT_EQ(second.status, 1) << option;
    EXPECT_THAT(second.text,
                AllOf(HasSubstr("in use by"), HasSubstr(format_pid(first_.supervisor_pid()))));
    expect_served();
  }
}

// Another daemon has replaced the first daemon's socket.
TEST_F(SecondStart, FailsIfAnotherDaemonOwnsSocket) {
  const support::TempDir stock_dir("/dev/shm");
  auto stock = support::StockDaemon::start_c(stock_dir.path());
  ASSERT_EQ(::rename(stock.socket_path().c_str(), first_.socket_path().c_str()), 0);
  const auto second = start_second_daemon(first_, {});
  EXPECT_EQ(second.status, 1);
  EXPECT_THAT(second.text, AllOf(HasSubstr(format_pid(first_.supervisor_pid())),
                                 HasSubstr(format_pid(stock.pid()))));
}

// The first daemon needs each of these paths again once its supervisor has restarted it.
TEST_F(SecondStart, Bug_CannotTakeLocksOfRestartingDaemon) {
  ASSERT_EQ(client_.call(support::kWrite, zstrings({"/data"}) + "1").error(), "");
  const support::TempDir scratch("/dev/shm");
  const std::vector<std::string> separate_args{"--no-fork",
                                               "--state-dir",
                                               scratch.path() + "/state",
                                               "--journal-dir",
                                               scratch.path() + "/journal",
                                               "--pid-file",
                                               scratch.path() + "/pid"};
  const std::pair<std::string, std::string> shared[] = {{"--state-dir", first_.state_dir()},
                                                        {"--journal-dir", first_.journal_dir()},
                                                        {"--pid-file", first_.dir() + "/pid"}};
  for (const auto& [option, file] : shared) {
    SCOPED_TRACE(option);
    first_.kill_and_hold();
    auto args = separate_args;
    args.insert(args.end(), {option, file});
    const auto second = start_second_daemon(first_, args, scratch.path());
    EXPECT_EQ(second.status, 1) << second.text;
    EXPECT_THAT(second.text,
                AllOf(HasSubstr(file), HasSubstr(format_pid(first_.supervisor_pid()))));
    first_.resume_supervisor();
    EXPECT_EQ(client_.call(support::kRead, zstrings({"/data"})).payload, "1");
    expect_served();
  }
  first_.kill_and_hold();
  std::filesystem::remove(first_.socket_path());
  const auto second = start_second_daemon(first_, separate_args);
  EXPECT_EQ(second.status, 1) << second.text;
  EXPECT_THAT(second.text,
              AllOf(HasSubstr("socket lock"), HasSubstr(format_pid(first_.supervisor_pid()))));
  first_.resume_supervisor();
  EXPECT_EQ(client_.call(support::kRead, zstrings({"/data"})).payload, "1");
}

// The first daemon must restart regardless, because its clients are waiting for it.
TEST_F(SecondStart, Bug_TakingOverRemovedFilesDoesNotBlockRestart) {
  ASSERT_EQ(client_.call(support::kWrite, zstrings({"/data"}) + "1").error(), "");
  first_.kill_and_hold();
  for (const char* file : {"/pid", "/state", "/socket", "/.vxenstored/socket.lock"}) {
    std::filesystem::remove_all(first_.dir() + file);
  }
  const support::TempDir scratch("/dev/shm");
  const std::string output = scratch.path() + "/output";
  support::ChildProcess other(second_daemon_command(
      first_, {"--no-fork", "--journal-dir", scratch.path() + "/journal"}, output));
  ASSERT_NO_THROW(support::wait_for_daemon_ready(other, first_.socket_path(), output,
                                                 support::kDefaultTimeout));
  first_.resume_supervisor();
  EXPECT_EQ(client_.call(support::kRead, zstrings({"/data"})).payload, "1");
  for (const char* lost : {"pid file", "socket lock", "directory"}) {
    const std::string line = std::string(lost) + " " + first_.dir();
    EXPECT_TRUE(support::eventually([&] {
      return first_.output().find(line) != std::string::npos;
    })) << line
        << " is not in\n"
        << first_.output();
  }
  EXPECT_EQ(contents(first_.dir() + "/pid"), std::to_string(other.pid()) + "\n");
}

// A stale pid file would prevent Xen's launch script from starting the daemon again.
TEST_F(SecondStart, Bug_I5_FailedStartLeavesNoPidFile) {
  const support::TempDir scratch("/dev/shm");
  const auto failed = start_second_daemon(
      first_,
      {"--no-fork", "--xen", "on", "--state-dir", scratch.path() + "/state", "--journal-dir",
       scratch.path() + "/journal", "--pid-file", scratch.path() + "/pid"},
      scratch.path());
  EXPECT_EQ(failed.status, 1) << failed.text;
  EXPECT_FALSE(std::filesystem::exists(scratch.path() + "/pid"));
}

// A clean shutdown releases all locks.
TEST_F(SecondStart, ServesAfterCleanShutdown) {
  ASSERT_EQ(first_.terminate(), 0);
  EXPECT_NO_THROW(first_.restart());
}

// A stale pid file names a live but unrelated process. Xen's launch script would mistake that
// process for a running daemon.
TEST_F(SecondStart, I5_StalePidFileDoesNotPreventStart) {
  ASSERT_EQ(first_.terminate(), 0);
  std::ofstream(first_.dir() + "/pid") << ::getpid() << "\n";
  ASSERT_NO_THROW(first_.restart());
  EXPECT_EQ(contents(first_.dir() + "/pid"), std::to_string(first_.supervisor_pid()) + "\n");
}

// Unlike a second start, --check-config must fail on an invalid file even if a daemon is running.
TEST(CheckConfig, IgnoresRunningDaemonAndCreatesNoFiles) {
  const support::VxenstoredProcess running({.parent_dir = "/dev/shm"});
  const support::TempDir dir;
  const std::string file = dir.path() + "/vxenstored.toml";
  const std::string unused = dir.path() + "/unused";
  std::ofstream(file) << "\ndurabilty = 'disk'\n";
  const auto invalid = start_second_daemon(running, {"--check-config", "--config", file});
  EXPECT_EQ(invalid.status, 1);
  EXPECT_THAT(invalid.text, HasSubstr(file + ":2: unknown key 'durabilty'"));

  std::ofstream(file) << "on-reboot = 'reset'\n";
  const auto valid = start_second_daemon(
      running, {"--check-config", "--config", file, "--state-dir", unused, "--journal-dir",
                unused + "/journal", "--pid-file", unused, "--trace-file", unused});
  EXPECT_EQ(valid.status, 0);
  EXPECT_EQ(valid.text, "vxenstored: configuration is valid (" + file + ")\n");
  EXPECT_FALSE(std::filesystem::exists(unused));
}

}  // namespace
}  // namespace vxs
