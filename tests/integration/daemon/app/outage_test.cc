// Conditions on the host under which a stock daemon keeps serving, and so must vxenstored: boot
// scripts that change Xen's run directory, a full /run, a state directory that does not respond,
// and changes to the settings.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <signal.h>
#include <sys/mount.h>

#include <filesystem>
#include <fstream>
#include <optional>
#include <string>
#include <vector>

#include "daemon/client/status.hh"
#include "tests/support/contents.hh"
#include "tests/support/daemon_ready.hh"
#include "tests/support/eventually.hh"
#include "tests/support/prerequisites.hh"
#include "tests/support/requests.hh"
#include "tests/support/run_vxs.hh"
#include "tests/support/shared_memory.hh"
#include "tests/support/shell.hh"
#include "tests/support/small_mount.hh"
#include "tests/support/temp_dir.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/wire_client.hh"

namespace vxs::outage_test {
namespace {

using namespace support;
using testing::HasSubstr;
using testing::Not;
namespace fs = std::filesystem;

class Outage : public testing::Test {
 protected:
  ~Outage() override {
    if (HasFailure() && daemon_) std::printf("daemon log:\n%s\n", daemon_->output().c_str());
  }

  [[nodiscard]] std::string path(const std::string& name) const { return dir_.path() + '/' + name; }
  void configure(const std::string& text) { std::ofstream(path("etc/config.toml")) << text; }
  void start(std::vector<std::string> args, const std::string& configuration = "") {
    fs::create_directory(path("etc"));
    configure(configuration);
    args.insert(args.end(), {"--config", path("etc/config.toml"), "--on-reboot", "reset"});
    daemon_.emplace(VxenstoredOptions{.args = std::move(args), .parent_dir = "/dev/shm"});
    client_.emplace(daemon_->socket_path());
    ASSERT_EQ(write(*client_, "/before", "1"), "");
  }
  void reload(const std::string& configuration) {
    configure(configuration);
    daemon_->supervisor().signal(SIGHUP);
  }
  client::Status status() {
    return client::parse_status(client_->call(kControl, zstrings({"vxs-status"})).payload);
  }
  /// Waits for as long as the history advances. A large backlog is slow with the sanitizers.
  [[nodiscard]] bool history_catches_up() {
    client::Status now = status();
    const auto is_current = [&] { return now.history_seq > 0U && now.history_lag_records == 0U; };
    while (!is_current()) {
      const auto has_advanced = [&, before = now.history_seq] {
        now = status();
        return now.history_seq > before || is_current();
      };
      if (!eventually(has_advanced)) return false;
    }
    return true;
  }
  [[nodiscard]] bool logs(const std::string& text) const {
    return eventually([&] { return daemon_->output().find(text) != std::string::npos; });
  }
  /// Adds about 2 kB to the journal for each write.
  void write_large_values(int count, int nodes = 1) {
    for (int i = 0; i < count; ++i) {
      last_value_ = std::to_string(++writes_) + std::string(2000, 'v');
      ASSERT_EQ(write(*client_, "/large/" + std::to_string(i % nodes), last_value_), "") << i;
    }
    ASSERT_EQ(write(*client_, "/last", last_value_), "");
  }
  void live_update() {
    const std::string binary = required_env("VXS_BUILD_DIR") + "/daemon/vxenstored";
    ASSERT_THAT(client_->call(kControl, zstrings({"live-update", "-f", binary})).payload,
                testing::StartsWith("OK"));
    ASSERT_THAT(client_->call(kControl, zstrings({"live-update", "-s"})).payload,
                testing::StartsWith("OK"));
  }
  test::VxsResult vxs(const std::vector<std::string>& arguments) {
    return test::run_vxs(arguments, {{"XENSTORED_RUNDIR", daemon_->dir()}, {"XENSTORED_PATH", ""}});
  }

  TempDir dir_;
  std::optional<VxenstoredProcess> daemon_;
  std::optional<WireClient> client_;
  std::string last_value_;
  int writes_ = 0;
};

// --- Xen's run directory -----------------------------------------------------------

class RunDirectory : public Outage, public testing::WithParamInterface<bool> {};

// Qubes OS runs `chmod 660 /var/run/xenstored/*` at every boot.
TEST_P(RunDirectory, HoldsOnlyTheSocket) {
  const bool is_private = GetParam();
  const test::SmallMount run("/run", 200U << 20U);
  const std::string directory = is_private ? "/run/private" : "/run/xenstored";
  std::ofstream(path("config.toml")) << "[history]\nstorage = 'memory'\n";
  const std::string bin = required_env("VXS_BUILD_DIR") + "/daemon/";
  Command command{.argv = {bin + "vxenstored", "-N", "--xen", "off", "--config",
                           path("config.toml"), "--state-dir", path("state")},
                  .env = {},
                  .unset = {"XENSTORED_PATH", "XENSTORED_RUNDIR"},
                  .output = path("output"),
                  .is_group = true};
  if (is_private) {
    command.unset.pop_back();
    command.env["XENSTORED_RUNDIR"] = directory;
  }
  ChildProcess supervisor(command);
  wait_for_daemon_ready(supervisor, directory + "/socket", path("output"), kDefaultTimeout);
  client_.emplace(directory + "/socket");

  for (int round = 0; round < 2; ++round) {  // A crash creates more files.
    ASSERT_EQ(run_in_shell("chmod 660 " + directory + "/*").wait_status, 0);
    write_large_values(1000);
    EXPECT_TRUE(history_catches_up());
    ASSERT_EQ(::kill(static_cast<pid_t>(*status().pid), SIGKILL), 0);
    EXPECT_EQ(read(*client_, "/last"), last_value_);
  }
  EXPECT_EQ(run_in_shell("cd /run && ls -A . " + directory).text,
            is_private ? ".:\nprivate\n\n/run/private:\n.vxenstored\nsocket\n"
                       : ".:\nvxenstored\nxenstored\n\n/run/xenstored:\nsocket\n");
  supervisor.signal(SIGTERM);
  EXPECT_EQ(supervisor.wait(kDefaultTimeout), 0) << contents(path("output"));
}

INSTANTIATE_TEST_SUITE_P(Instance, RunDirectory, testing::Bool(),
                         [](const auto& info) { return info.param ? "Private" : "Host"; });

// --- A full /run -------------------------------------------------------------------

class FullRun : public Outage, public testing::WithParamInterface<bool> {
 protected:
  FullRun() {
    support::require_mount_namespace();
    support::reserve_shared_memory();
  }
  void SetUp() override {
    fs::create_directory(path("run"));
    ASSERT_EQ(::mount("tmpfs", path("run").c_str(), "tmpfs", 0, "size=90m,nr_inodes=200"), 0);
    start({"--journal-dir", path("run/journal")});
    fill();
  }
  void TearDown() override {
    if (daemon_) daemon_->terminate();
    ::umount2(path("run").c_str(), MNT_DETACH);
  }
  /// Takes every free inode or every free block, including those that the daemon has released.
  void fill() {
    fs::create_directories(path("run/fill"));
    (void)run_in_shell(
        "cd " + path("run/fill") + " && exec 2>/dev/null && " +
        (GetParam() ? "for i in $(seq 200); do touch $$.$i; done" : "cat /dev/zero >>blocks"));
  }
};

TEST_P(FullRun, WritesContinueAndSurviveCrashesAndUpdates) {
  for (int round = 0; round < 6; ++round) {
    write_large_values(1500, 100 * (round + 1));  // The store grows as well.
    EXPECT_GT(status().journal_overflow_bytes, 0U);
    fill();
    round == 3 ? live_update() : daemon_->kill_daemon();
    ASSERT_EQ(read(*client_, "/last"), last_value_);
    WireClient new_client(daemon_->socket_path());
    ASSERT_EQ(read(new_client, "/before"), "1");
    ASSERT_TRUE(history_catches_up());
  }
  // Old segments are freed in the background.
  EXPECT_TRUE(eventually([&] {
    write_large_values(1);
    return status().journal_overflow_bytes < 14U << 20U;
  })) << "18 MB have been written";
  EXPECT_THAT(vxs({"status"}).out, HasSubstr("of the journal in memory"));
  EXPECT_THAT(vxs({"export", path("export")}).err, HasSubstr("free some space"));

  fs::remove_all(path("run/fill"));
  EXPECT_TRUE(eventually([&] {
    write_large_values(1);
    return status().journal_overflow_bytes == 0U;
  }));
  ASSERT_TRUE(history_catches_up());
  EXPECT_THAT(daemon_->output(), Not(HasSubstr("gap commit")));
  const auto exported = vxs({"export", path("export")});  // recovers the state from the files alone
  EXPECT_EQ(exported.exit_code, 0) << exported.err;
  EXPECT_THAT(contents(path("export")), HasSubstr(last_value_));
}

TEST_P(FullRun, StateSurvivesStopAndStart) {
  write_large_values(3000, 500);
  fill();
  ASSERT_EQ(daemon_->terminate(), 0);
  fill();
  daemon_->restart();
  client_.emplace(daemon_->socket_path());
  EXPECT_EQ(read(*client_, "/last"), last_value_);
  write_large_values(1);
  daemon_->kill_daemon();
  EXPECT_EQ(read(*client_, "/last"), last_value_);
}

TEST_P(FullRun, HistoryReplacesOverflowAreaIfBothProcessesAreKilled) {
  for (const int writes : {300, 3000}) {  // The directory keeps the start of the journal, or none.
    write_large_values(writes, 100);
    ASSERT_GT(status().journal_overflow_bytes, 0U);
    ASSERT_TRUE(history_catches_up());
    daemon_->kill_and_hold();
    daemon_->restart();
    client_.emplace(daemon_->socket_path());
    EXPECT_EQ(read(*client_, "/last"), last_value_);
    EXPECT_TRUE(logs("held a part of the journal in memory"));
    fill();
  }
}

TEST_P(FullRun, CrashIsRecordedOnceThereIsSpace) {
  const test::SmallMount runtime(daemon_->runtime_dir(), 65536);
  fs::create_directory(daemon_->runtime_dir() + "/reports");  // The mount hides the original.
  std::ofstream(daemon_->runtime_dir() + "/fill") << std::string(65536, 'x');
  daemon_->kill_daemon();
  ASSERT_TRUE(logs(".crashes: No space left on device; retrying later"));
  fs::remove(daemon_->runtime_dir() + "/fill");
  EXPECT_THAT(vxs({"status"}).out, HasSubstr("crashed"));
  daemon_->terminate();
}

INSTANTIATE_TEST_SUITE_P(Of, FullRun, testing::Bool(),
                         [](const auto& info) { return info.param ? "Inodes" : "Blocks"; });

// --- A state directory that does not respond -----------------------------------------

// A stopped FUSE server blocks every operation, as a network file system does without its server.
TEST_F(Outage, NothingWaitsForHungStateDirectory) {
  support::require_fuse();
  support::require_package("bindfs", "command -v bindfs");
  support::reserve_shared_memory();
  fs::create_directory(path("disk"));
  fs::create_directory(path("mount"));
  ChildProcess server({.argv = {"/usr/bin/bindfs", "-f", path("disk"), path("mount")},
                       .env = {},
                       .unset = {},
                       .output = path("bindfs.log")});
  std::ofstream(path("disk/mounted")).flush();
  ASSERT_TRUE(eventually([&] { return fs::exists(path("mount/mounted")) || !server.running(); }));
  ASSERT_TRUE(server.running()) << contents(path("bindfs.log"));
  fs::create_directory(path("disk/log"));
  const std::string log_dir = "log-dir = '" + path("mount/log") + "'\n";
  start({"--state-dir", path("mount/state")}, log_dir);
  ASSERT_TRUE(history_catches_up());

  server.signal(SIGSTOP);
  try {
    for (int round = 0; round < 4; ++round) {
      write_large_values(1000);
      EXPECT_GT(status().history_lag_records, 0U);
      reload(log_dir + "[history]\nmax-size = '" + std::to_string(100 + round) + "M'\n");
      if (!logs(std::to_string(100 + round) + " MiB")) throw WireError("the reload was ignored");
      round == 2 ? live_update() : daemon_->kill_daemon();
      EXPECT_EQ(read(*client_, "/last"), last_value_);
    }
  } catch (const WireError& error) {
    ADD_FAILURE() << error.what();
  }
  server.signal(SIGCONT);
  EXPECT_TRUE(history_catches_up());
  EXPECT_THAT(daemon_->output(), Not(HasSubstr("gap commit")));
  daemon_->terminate();
  ::umount2(path("mount").c_str(), MNT_DETACH);
}

// --- Reloading ---------------------------------------------------------------------

TEST_F(Outage, ReloadAppliesHistoryQuotaAndLimitsInPlace) {
  start({});
  ASSERT_TRUE(history_catches_up());
  const client::Status before = status();
  reload("[history]\nmax-size = '70M'\nmax-age = '2d'\nguest-burst = '1M'\n");
  // The new history process receives the limits in its task.
  EXPECT_TRUE(eventually([&] {
    write_large_values(1);
    const auto pid = status().history_pid;
    return pid && pid != before.history_pid;
  }));
  EXPECT_TRUE(history_catches_up());
  EXPECT_EQ(status().pid, before.pid);
  EXPECT_THAT(daemon_->output(), Not(testing::ContainsRegex("error|next boot|gap commit")));
}

TEST_F(Outage, ReloadDisablesAndEnablesHistory) {
  start({});
  ASSERT_TRUE(history_catches_up());
  reload("[history]\nenabled = false\n");
  ASSERT_TRUE(eventually([&] { return status().history_state == client::HistoryState::kOff; }));
  write_large_values(3);
  reload("");
  ASSERT_TRUE(history_catches_up());
  EXPECT_THAT(vxs({"read", "/last"}).out, HasSubstr(last_value_));
  EXPECT_THAT(vxs({"status"}).out, Not(HasSubstr("crashed")));
}

// A history from an earlier boot can be continued only by renumbering the state.
TEST_F(Outage, EnablingHistoryNeverDisconnectsClients) {
  start({});
  write_large_values(100);
  ASSERT_EQ(daemon_->terminate(), 0);
  fs::remove_all(daemon_->journal_dir());
  configure("[history]\nenabled = false\n");
  daemon_->restart();
  client_.emplace(daemon_->socket_path());
  write_large_values(1);
  reload("");
  EXPECT_TRUE(history_catches_up());
  EXPECT_EQ(read(*client_, "/last"), last_value_);
  EXPECT_THAT(vxs({"read", "/last"}).out, HasSubstr(last_value_));
}

TEST_F(Outage, ReloadOpensTraceFileOutsideConfinement) {
  start({});
  fs::create_directory(path("traces"));
  reload("[trace]\nfile = '" + path("traces/trace") + "'\n");
  EXPECT_TRUE(eventually([&] {
    write_large_values(1);
    return contents(path("traces/trace")).find("WRITE") != std::string::npos;
  }));
  EXPECT_THAT(vxs({"status"}).out, Not(HasSubstr("crashed")));
}

// A confined daemon cannot read a directory that was created after its start.
TEST_F(Outage, ReloadReportsChangesInNewConfigurationDirectory) {
  start({});
  fs::rename(path("etc"), path("etc.old"));
  fs::create_directory(path("etc"));
  reload("[history]\nmax-size = '777M'\n");
  EXPECT_TRUE(logs("-> \"777 MiB\""));
  EXPECT_THAT(daemon_->output(), Not(HasSubstr("error")));
}

TEST_F(Outage, ReloadNamesSettingsThatWaitForNextBoot) {
  start({});
  reload("[history]\nstorage = 'memory'\n");
  EXPECT_TRUE(logs("history.storage: disk -> memory takes effect at the next boot"));
  daemon_->kill_daemon();
  EXPECT_EQ(status().history_repository, daemon_->history_dir());
}

}  // namespace
}  // namespace vxs::outage_test
