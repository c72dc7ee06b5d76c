// End-to-end tests of reloading the configuration file on SIGHUP (I9).
//
// IDs such as I9 in test names refer to docs/internals/conformance.md.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <signal.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <filesystem>
#include <fstream>
#include <functional>
#include <memory>
#include <sstream>
#include <stdexcept>
#include <string>
#include <thread>
#include <vector>

#include "tests/support/contents.hh"
#include "tests/support/daemon_ready.hh"
#include "tests/support/eventually.hh"
#include "tests/support/fake_guest.hh"
#include "tests/support/fake_machine.hh"
#include "tests/support/processes.hh"
#include "tests/support/requests.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/wire_client.hh"

namespace vxs::test {
namespace {

using namespace support;
using testing::HasSubstr;
using testing::Not;

using support::contents;

std::string global_quota(const std::string& socket, std::string_view name) {
  return WireClient(socket).call(kGetQuota, zstrings({name})).payload.c_str();
}

class Hangup : public testing::Test {
 protected:
  void write_file(const std::string& text) const { std::ofstream(file_) << text; }

  /// Starts a supervised daemon with `text` as its configuration file. Signals are sent to the
  /// supervisor.
  void start(const std::string& text, std::vector<std::string> args = {}) {
    write_file(text);
    VxenstoredOptions options;
    options.args = {"--config", file_, "--history", "off"};
    options.args.insert(options.args.end(), args.begin(), args.end());
    options.parent_dir = "/dev/shm";
    options.machine = machine_.dir();
    daemon_ = std::make_unique<VxenstoredProcess>(options);
  }

  /// Sends SIGHUP and returns the log lines about the reload. Waits until they contain `last`,
  /// which should be part of the last expected line.
  std::string reload(const std::string& last) {
    const auto before = daemon_->output().size();
    daemon_->supervisor().signal(SIGHUP);
    const auto reload_messages = [&] {
      std::string lines;
      std::istringstream output(daemon_->output().substr(before));
      for (std::string line; std::getline(output, line);) {
        if (line.find(" configuration: ") != std::string::npos) lines += line + "\n";
      }
      return lines;
    };
    EXPECT_TRUE(eventually([&] { return reload_messages().find(last) != std::string::npos; }))
        << daemon_->output().substr(before);
    return reload_messages();
  }
  std::string reload(const std::string& text, const std::string& last) {
    write_file(text);
    return reload(last);
  }

  /// Waits until the log contains `text` at or after offset `from`. The log is written
  /// asynchronously.
  [[nodiscard]] bool wait_for_log(const std::string& text, std::size_t from = 0) const {
    return eventually([&] { return daemon_->output().find(text, from) != std::string::npos; });
  }

  std::string daemon_quota(std::string_view name) const {
    return global_quota(daemon_->socket_path(), name);
  }
  std::string set_quota(std::initializer_list<std::string_view> args) const {
    return WireClient(daemon_->socket_path()).call(kSetQuota, zstrings(args)).error();
  }
  FakeGuest guest(std::uint32_t domid) {
    machine_.create_domain(domid);
    WireClient dom0(daemon_->socket_path());
    EXPECT_EQ(create_domain_path(dom0, domid), "");
    FakeGuest created(machine_.machine(), domid);
    EXPECT_EQ(dom0.call(kIntroduce, created.introduce_payload()).error(), "");
    return created;
  }
  static std::string watch(FakeGuest& guest, std::string_view token) {
    return guest.call(kWatch, zstrings({"w", token})).error();
  }

  FakeMachine machine_;
  TempDir dir_{"/dev/shm"};
  const std::string file_ = dir_.path() + "/vxenstored.toml";
  std::unique_ptr<VxenstoredProcess> daemon_;
};

TEST_F(Hangup, I9_ReloadedQuotasApplyImmediatelyAndSurviveCrash) {
  start("[quota]\nwatches = 7\n");
  FakeGuest guest1 = guest(1);
  FakeGuest guest2 = guest(2);
  EXPECT_EQ(set_quota({"2", "watches", "1"}), "");
  for (const char* const token : {"1", "a", "b", "c", "d", "e", "f"})
    EXPECT_EQ(watch(guest1, token), "");
  EXPECT_EQ(watch(guest1, "2"), "ENOSPC");
  EXPECT_EQ(watch(guest2, "1"), "");
  const std::string messages =
      reload("[quota]\nwatches = 8\n[quota-soft]\nmemory = 9\n", "quota-soft.memory");
  EXPECT_THAT(messages, HasSubstr("quota.watches: 7 -> 8\n"));
  EXPECT_THAT(messages, HasSubstr("quota-soft.memory: 6291456 -> 9\n"));
  EXPECT_EQ(watch(guest1, "2"), "");
  for (int i = 0; i < 2; ++i) {
    EXPECT_EQ(watch(guest1, "3"), "ENOSPC");
    EXPECT_EQ(watch(guest2, "2"), "ENOSPC") << "the per-domain override still applies";
    EXPECT_EQ(daemon_quota("watches"), "8");
    EXPECT_EQ(daemon_quota("soft-memory"), "9");
    daemon_->kill_daemon();
  }
}

// Log rotation also sends SIGHUP, and must not undo a `CONTROL quota` command.
TEST_F(Hangup, I9_RuntimeQuotaPersistsUntilFileValueChanges) {
  start("[quota]\nnodes = 100\n");
  EXPECT_EQ(set_quota({"nodes", "150"}), "");
  EXPECT_THAT(reload("every setting in"), HasSubstr(file_));
  EXPECT_EQ(daemon_quota("nodes"), "150");
  (void)reload("[quota]\nnodes = 200\n", "quota.nodes: 100 -> 200");
  EXPECT_EQ(daemon_quota("nodes"), "200");
  daemon_->kill_daemon();
  EXPECT_EQ(daemon_quota("nodes"), "200");
  // The reload cleared the run-time override, so the next start uses the value in the file.
  write_file("[quota]\nnodes = 300\n");
  daemon_->kill_daemon();
  EXPECT_EQ(daemon_quota("nodes"), "300");
}

TEST_F(Hangup, I9_CommandLineOverridesReloadedFile) {
  start("[quota]\nnodes = 100\nwatches = 10\n", {"-E", "50"});
  EXPECT_EQ(daemon_quota("nodes"), "50");
  const std::string messages = reload("[quota]\nnodes = 200\nwatches = 20\n", "quota.watches");
  EXPECT_THAT(messages, Not(HasSubstr("quota.nodes")));
  EXPECT_EQ(daemon_quota("nodes"), "50");
  EXPECT_EQ(daemon_quota("watches"), "20");
}

TEST_F(Hangup, I9_InvalidFileChangesNothingAndReportsLine) {
  start("[quota]\nnodes = 100\n");
  const std::string messages = reload("[quota]\nnodes = 200\n\nbogus = 3\n", ": " + file_ + ":4: ");
  EXPECT_THAT(messages, HasSubstr("error: configuration: reload failed"));
  EXPECT_THAT(messages, HasSubstr("unknown key 'quota.bogus'"));
  EXPECT_EQ(std::count(messages.begin(), messages.end(), '\n'), 1) << messages;
  EXPECT_EQ(daemon_quota("nodes"), "100");
  (void)reload("[quota]\nnodes = 200\n", "quota.nodes: 100 -> 200");
  EXPECT_EQ(daemon_quota("nodes"), "200");
}

TEST_F(Hangup, DropInIsReloadedAndSurvivesCrashWhileInvalid) {
  start("[quota]\nnodes = 100\n");
  std::filesystem::create_directory(dir_.path() + "/vxenstored.d");
  const std::string drop_in = dir_.path() + "/vxenstored.d/site.toml";
  std::ofstream(drop_in) << "quota.nodes = 200\n";
  (void)reload("quota.nodes: 100 -> 200");
  std::ofstream(drop_in) << "bogus = 1\n";
  (void)reload(drop_in + ":1: unknown key");
  daemon_->kill_daemon();
  EXPECT_EQ(daemon_quota("nodes"), "200");
}

TEST_F(Hangup, ReloadChangesLogLevel) {
  start("");
  ASSERT_TRUE(wait_for_log(" ready: ")) << daemon_->output();
  EXPECT_THAT(daemon_->output(),
              testing::ContainsRegex(
                  "info: vxenstored [^ ]+ ready: [0-9]+ nodes, [0-9]+ domains?, socket " +
                  daemon_->socket_path() + "\n"));
  // The quota change is logged at info level, which this reload disables, so do not wait for a log
  // line.
  (void)reload("log-level = 'warning'\n[quota]\nnodes = 70\n", "");
  ASSERT_TRUE(eventually([&] { return daemon_quota("nodes") == "70"; }));
  (void)reload("log-level = 'debug'\n[quota]\nnodes = 70\n", "log-level: warning -> debug");
  EXPECT_THAT(daemon_->output(), Not(HasSubstr("quota.nodes")));
  EXPECT_THAT(daemon_->output(), Not(HasSubstr("start-up took")));
  daemon_->kill_daemon();
  EXPECT_TRUE(wait_for_log("debug: start-up took")) << daemon_->output();
}

TEST_F(Hangup, I9_ReportsSettingsThatRequireRestart) {
  start("");
  const std::string other_socket = dir_.path() + "/socket";
  const std::string messages =
      reload("socket = '" + other_socket + "'\nhistory.storage = 'memory'\n[quota]\nnodes = 70\n",
             "quota.nodes: 8192 -> 70");
  EXPECT_THAT(messages, HasSubstr("socket: \"" + daemon_->socket_path() + "\" -> \"" +
                                  other_socket + "\" takes effect at the next boot\n"));
  EXPECT_THAT(messages,
              HasSubstr("history.storage: disk -> memory takes effect at the next boot\n"));
  EXPECT_NE(::access(other_socket.c_str(), F_OK), 0);
  EXPECT_EQ(daemon_quota("nodes"), "70");
}

// --- Configuration after a daemon crash ---

// Regression test: with an invalid configuration file, the crashed daemon was restarted in a loop
// and never came up.
TEST_F(Hangup, Bug_CrashWithInvalidFileRestartsWithPreviousConfiguration) {
  start("[quota]\nwatches = 7\n");
  (void)reload("[quota]\nwatches = 8\n", "quota.watches: 7 -> 8");
  const auto before = daemon_->output().size();
  write_file("bogus = 3\n");
  for (int i = 0; i < 2; ++i) {
    daemon_->kill_daemon();
    EXPECT_EQ(daemon_quota("watches"), "8") << daemon_->output();
    EXPECT_TRUE(wait_for_log(file_ + ":1: unknown key 'bogus'", before)) << daemon_->output();
  }
  (void)reload("[quota]\nwatches = 9\n", "quota.watches: 8 -> 9");
  std::filesystem::remove(file_);
  daemon_->kill_daemon();
  EXPECT_EQ(daemon_quota("watches"), "9") << daemon_->output();
}

// Regression test: settings meant for the next planned restart took effect after a crash, which
// left the daemon with a different socket or an empty state.
TEST_F(Hangup, Bug_CrashDoesNotApplyRestartOnlySettings) {
  start("");
  const std::string other_socket = dir_.path() + "/socket";
  WireClient client(daemon_->socket_path());
  EXPECT_EQ(write(client, "/a", "v"), "");
  write_file("socket = '" + other_socket + "'\n[quota]\nnodes = 70\n");
  for (int i = 0; i < 2; ++i) {
    daemon_->kill_daemon();
    EXPECT_EQ(read(client, "/a"), "v");
    EXPECT_EQ(daemon_quota("nodes"), "70");
    EXPECT_NE(::access(other_socket.c_str(), F_OK), 0);
    EXPECT_TRUE(wait_for_log("socket: ") && wait_for_log("takes effect at the next boot"))
        << daemon_->output();
  }
}

TEST_F(Hangup, Bug_ReloadedValuesSurviveCrashDespitePendingRestartOnlySetting) {
  start("");
  (void)reload("[history]\nstorage = 'memory'\n[quota]\nnodes = 5000\n",
               "quota.nodes: 8192 -> 5000");
  write_file("bogus = 3\n");
  for (int i = 0; i < 2; ++i) {
    daemon_->kill_daemon();
    EXPECT_EQ(daemon_quota("nodes"), "5000") << daemon_->output();
  }
}

// The trace file that the crashed daemon was using can no longer be opened.
TEST_F(Hangup, Bug_UnopenableTraceFileDoesNotPreventRestartAfterCrash) {
  const std::string logs = dir_.path() + "/logs";
  std::filesystem::create_directory(logs);
  start("[trace]\nfile = '" + logs + "/trace'\n");
  std::filesystem::remove_all(logs);
  daemon_->kill_daemon();
  EXPECT_EQ(daemon_quota("nodes"), "8192") << daemon_->output();
  EXPECT_TRUE(eventually([&] {
    return daemon_->output().find("cannot open trace file " + logs +
                                  "/trace; tracing is disabled") != std::string::npos;
  })) << daemon_->output();
  write_file("");
  daemon_->kill_daemon();
  EXPECT_EQ(daemon_quota("nodes"), "8192") << daemon_->output();
}

// Unlike a crash, a clean shutdown followed by a start is an intentional restart.
TEST_F(Hangup, CleanRestartRejectsInvalidFileOnlyWithoutXen) {
  start("[quota]\nnodes = 100\n");
  EXPECT_EQ(daemon_->terminate(), 0);
  write_file("bogus = 3\n");
  daemon_->restart();
  EXPECT_EQ(daemon_quota("nodes"), "8192");
  EXPECT_EQ(daemon_->terminate(), 0);
  daemon_->options().machine.clear();
  EXPECT_THROW(daemon_->restart(), std::runtime_error);
}

TEST_F(Hangup, I9_ReloadSwitchesTraceFile) {
  const std::string first = dir_.path() + "/first";
  const std::string second = dir_.path() + "/second";
  start("[trace]\nfile = '" + first + "'\n");
  (void)reload("[trace]\nfile = '" + second + "'\n", "trace.file");
  WireClient client(daemon_->socket_path());
  EXPECT_EQ(write(client, "/after", "v"), "");
  EXPECT_THAT(contents(second), HasSubstr("/after v"));
  EXPECT_THAT(contents(first), Not(HasSubstr("/after v")));
}

// In daemon mode the log goes to syslog, so this test checks only the effect of the reload.
TEST(HangupInDaemonMode, I9_ReloadsConfigurationFile) {
  const TempDir dir("/dev/shm");
  const std::string file = dir.path() + "/vxenstored.toml";
  const std::string socket = dir.path() + "/socket";
  std::ofstream(file) << "[quota]\nnodes = 100\n";
  ChildProcess parent({.argv = {required_env("VXS_BUILD_DIR") + "/daemon/vxenstored", "--xen",
                                "off", "--config", file, "--pid-file", dir.path() + "/pid"},
                       .env = {{"XENSTORED_RUNDIR", dir.path()}},
                       .unset = {"XENSTORED_PATH", "NOTIFY_SOCKET"},
                       .output = dir.path() + "/output"});
  ASSERT_EQ(parent.wait(kDefaultTimeout), 0) << contents(dir.path() + "/output");
  const pid_t pid = std::stoi(contents(dir.path() + "/pid"));
  EXPECT_EQ(global_quota(socket, "nodes"), "100");
  std::ofstream(file) << "[quota]\nnodes = 200\n";
  EXPECT_EQ(::kill(pid, SIGHUP), 0);
  EXPECT_TRUE(eventually([&] { return global_quota(socket, "nodes") == "200"; }));
  EXPECT_EQ(::kill(pid, SIGTERM), 0);
  EXPECT_TRUE(eventually([&] { return support::has_exited(pid); }));
}

}  // namespace
}  // namespace vxs::test
