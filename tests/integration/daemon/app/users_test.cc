// Tests for an installed host, on which the daemon and the history process have their own users.
// The daemon runs in a mount namespace with another /etc/passwd.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <signal.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <optional>
#include <string>

#include "daemon/client/status.hh"
#include "tests/support/contents.hh"
#include "tests/support/daemon_ready.hh"
#include "tests/support/prerequisites.hh"
#include "tests/support/requests.hh"
#include "tests/support/run_vxs.hh"
#include "tests/support/shell.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/wire_client.hh"

namespace vxs::users_test {
namespace {

using namespace support;
using testing::HasSubstr;
namespace fs = std::filesystem;

constexpr uid_t kDaemonId = 64901;
constexpr uid_t kHistoryId = 64902;
constexpr const char* kRoot = "root:x:0:0::/root:/bin/sh\n";
constexpr const char* kOurUsers =
    "vxenstored:x:64901:64901::/:/bin/false\nvxenstored-history:x:64902:64902::/:/bin/false\n";

uid_t owner_of(const std::string& path) {
  struct stat status {};
  EXPECT_EQ(::lstat(path.c_str(), &status), 0) << path;
  return status.st_uid;
}

std::string proc_file(pid_t pid, const std::string& name) {
  return contents("/proc/" + std::to_string(pid) + '/' + name);
}

bool succeeds_as(uid_t id, const std::string& command) {
  const std::string number = std::to_string(id);
  return run_in_shell("setpriv --clear-groups --reuid " + number + " --regid " + number + ' ' +
                      command)
             .wait_status == 0;
}

class Users : public testing::Test {
 protected:
  void SetUp() override {
    support::require_other_users();
    support::require_privilege("CAP_SYS_ADMIN", "unshare --mount true");
    std::ofstream(passwd_) << kRoot << kOurUsers;
  }
  ~Users() override {
    if (HasFailure() && daemon_) std::printf("daemon log:\n%s\n", daemon_->output().c_str());
  }

  /// `launcher` is the shell code that precedes the daemon's command line.
  void start(std::vector<std::string> args = {}, const std::string& launcher = "exec") {
    const std::string script =
        "mount --bind $0 /etc/passwd && chmod 755 $XENSTORED_RUNDIR && " + launcher + " \"$@\"";
    daemon_.emplace(
        VxenstoredOptions{.args = std::move(args),
                          .parent_dir = "/dev/shm",
                          .wrapper = {"/usr/bin/unshare", "--mount", "sh", "-c", script, passwd_}});
    client_.emplace(daemon_->socket_path());
    ASSERT_EQ(write(*client_, "/before", "1"), "");
  }
  client::Status status() {
    return client::parse_status(client_->call(kControl, zstrings({"vxs-status"})).payload);
  }

  /// Also checks that the store has its contents, and that a new write reaches the history.
  void expect_users(uid_t daemon, uid_t history) {
    EXPECT_EQ(read(*client_, "/before"), "1");
    ASSERT_EQ(write(*client_, "/after", "1"), "");
    client::Status now;
    ASSERT_TRUE(eventually([&] {
      now = status();
      return now.history_pid && now.history_lag_records == 0U;
    }));
    for (const auto& [pid, id] :
         {std::pair(*now.pid, daemon), std::pair(*now.history_pid, history)}) {
      const std::string field = '\t' + std::to_string(id);
      const std::string ids = field + field + field + field + '\n';
      EXPECT_THAT(proc_file(static_cast<pid_t>(pid), "status"),
                  HasSubstr("Uid:" + ids + "Gid:" + ids));
    }
  }
  [[nodiscard]] bool logs(const std::string& text) const {
    return eventually([&] { return daemon_->output().find(text) != std::string::npos; });
  }

  TempDir private_;  // Only root can enter it.
  const std::string passwd_ = private_.path() + "/passwd";
  std::optional<VxenstoredProcess> daemon_;
  std::optional<WireClient> client_;
};

TEST_F(Users, EachProcessOwnsOnlyItsFiles) {
  start();
  expect_users(kDaemonId, kHistoryId);
  EXPECT_EQ(status().user, "vxenstored");
  EXPECT_EQ(status().history_user, "vxenstored-history");
  const std::map<std::string, std::string> environment{{"XENSTORED_RUNDIR", daemon_->dir()}};
  EXPECT_THAT(test::run_vxs({"status"}, environment).out, HasSubstr("vxenstored-history"));
  EXPECT_THAT(test::run_vxs({"log"}, environment).out, HasSubstr("/before"));
  for (const uid_t id : {kDaemonId, kHistoryId}) {
    for (const std::string& path :
         {daemon_->socket_path(), daemon_->state_dir(), daemon_->runtime_dir()}) {
      EXPECT_FALSE(succeeds_as(id, "test -w " + path)) << path;
    }
    EXPECT_EQ(succeeds_as(id, "test -x " + daemon_->journal_dir()), id == kDaemonId);
    EXPECT_EQ(succeeds_as(id, "test -x " + daemon_->history_dir()), id == kHistoryId);
  }
  EXPECT_FALSE(
      succeeds_as(kHistoryId, "test -r /proc/" + std::to_string(daemon_->history_pid()) + "/mem"));
}

TEST_F(Users, ApplyAfterCrashesAndLiveUpdateFromPrivateDirectory) {
  start();
  daemon_->kill_daemon();
  expect_users(kDaemonId, kHistoryId);
  ASSERT_EQ(::kill(daemon_->history_pid(), SIGKILL), 0);
  expect_users(kDaemonId, kHistoryId);
  const std::string next = private_.path() + "/next";
  fs::copy_file(required_env("VXS_BUILD_DIR") + "/daemon/vxenstored", next);
  ASSERT_EQ(client_->call(kControl, zstrings({"live-update", "-f", next})).payload,
            zstrings({"OK"}));
  ASSERT_EQ(client_->call(kControl, zstrings({"live-update", "-s"})).payload, zstrings({"OK"}));
  expect_users(kDaemonId, kHistoryId);
}

TEST_F(Users, TreeIsRestoredFromHistoryAfterReboot) {
  start();
  ASSERT_EQ(daemon_->terminate(), 0);
  EXPECT_FALSE(fs::exists(daemon_->dir() + "/pid"));
  EXPECT_TRUE(fs::exists(daemon_->state_dir() + "/shutdown/clean-shutdown"));
  fs::remove_all(daemon_->runtime_dir());
  daemon_->restart();
  client_.emplace(daemon_->socket_path());
  expect_users(kDaemonId, kHistoryId);
}

TEST_F(Users, ReloadAndTracesUseFilesOfRoot) {
  const std::string config = private_.path() + "/config";
  const std::string trace = private_.path() + "/trace";
  std::ofstream(config).flush();
  start({"--config", config, "-T", trace});
  fs::rename(trace, trace + ".1");
  std::ofstream(config) << "[quota]\nnodes = 77\n";
  daemon_->supervisor().signal(SIGHUP);
  EXPECT_TRUE(eventually([&] { return fs::exists(trace); }));
  EXPECT_THAT(client_->call(kControl, zstrings({"quota"})).payload, HasSubstr(" 77 "));
  ASSERT_EQ(client_->call(kControl, zstrings({"logfile", trace, "max-size=1MiB"})).error(), "");
  for (int i = 0; i < 1000; ++i) ASSERT_EQ(write(*client_, "/a", std::string(2000, 'x')), "");
  EXPECT_TRUE(fs::exists(trace + ".old"));
  EXPECT_EQ(status().restarts, 0U);
}

TEST_F(Users, RemovedFilesAreRecreated) {
  start();
  expect_users(kDaemonId, kHistoryId);
  const std::string pid_file = daemon_->dir() + "/pid";
  for (const std::string& path :
       {daemon_->socket_path(), pid_file, daemon_->runtime_dir(), daemon_->state_dir()}) {
    fs::rename(path, path + ".removed");
  }
  ASSERT_TRUE(
      eventually([&] { return status().restarts > 0U && fs::exists(daemon_->history_dir()); }));
  expect_users(kDaemonId, kHistoryId);
  WireClient late(daemon_->socket_path());
  EXPECT_EQ(read(late, "/after"), "1");
  EXPECT_EQ(contents(pid_file), std::to_string(daemon_->supervisor_pid()) + '\n');
}

TEST_F(Users, DaemonAndHistoryContinueWithoutSupervisor) {
  start();
  expect_users(kDaemonId, kHistoryId);
  daemon_->kill_supervisor();
  client_.emplace(daemon_->socket_path());
  expect_users(kDaemonId, kHistoryId);
  EXPECT_TRUE(fs::exists(daemon_->runtime_dir() + "/reports/socket.crashes"));
}

TEST_F(Users, FilesFollowUsersThatAreRemovedAndAdded) {
  start();
  expect_users(kDaemonId, kHistoryId);
  const std::string link = daemon_->history_dir() + "/planted";
  ASSERT_TRUE(succeeds_as(kHistoryId, "ln -s /etc " + link));
  std::ofstream(passwd_) << kRoot;
  daemon_->kill_daemon();
  expect_users(0, 0);
  EXPECT_EQ(status().user, "root");
  EXPECT_FALSE(fs::is_symlink(link));
  EXPECT_EQ(owner_of(daemon_->state_dir() + "/shutdown"), 0U);
  std::ofstream(passwd_) << kRoot << kOurUsers;
  daemon_->kill_daemon();
  expect_users(kDaemonId, kHistoryId);
}

TEST_F(Users, HistoryKeepsRootIfItsUserCannotReachRepository) {
  start({"--state-dir", private_.path() + "/state"});
  expect_users(kDaemonId, 0);
  EXPECT_TRUE(logs("running as root instead of vxenstored-history: that user cannot reach"));
  EXPECT_EQ(daemon_->terminate(), 0);
}

TEST_F(Users, DaemonKeepsServingIfItsDirectoryBecomesUnreachable) {
  start();
  fs::permissions(daemon_->runtime_dir(), fs::perms::owner_all);
  ASSERT_TRUE(logs("running as root instead of vxenstored:"));
  expect_users(0, kHistoryId);
}

TEST_F(Users, OddModesAreRepairedWithOneRestart) {
  start();
  ASSERT_EQ(run_in_shell("chmod -R 400 " + daemon_->journal_dir()).wait_status, 0);
  ASSERT_TRUE(eventually([&] { return status().restarts > 0U; }));
  expect_users(kDaemonId, kHistoryId);
  EXPECT_EQ(status().restarts, 1U);
}

TEST_F(Users, RemovedReportDirectoryIsRecreated) {
  start();
  fs::remove_all(daemon_->runtime_dir() + "/reports");
  ASSERT_TRUE(eventually([&] { return status().restarts > 0U; }));
  EXPECT_EQ(owner_of(daemon_->runtime_dir() + "/reports"), kDaemonId);
}

TEST_F(Users, SharedJournalDirectoryKeepsItsOwner) {
  start({}, "mkdir -p -m 755 $XENSTORED_RUNDIR/.vxenstored/journal && exec");
  expect_users(0, kHistoryId);
  EXPECT_EQ(owner_of(daemon_->journal_dir()), 0U);
}

TEST_F(Users, UnconfinedHistoryDoesNotKeepRoot) {
  start({"--confinement", "off"});
  expect_users(0, kHistoryId);
}

TEST_F(Users, ProcessesKeepRootWithoutCapabilities) {
  start({}, "exec setpriv --bounding-set=-kill");
  expect_users(0, 0);
}

TEST_F(Users, LinksInRepositoryGainNothing) {
  start();
  expect_users(kDaemonId, kHistoryId);
  const std::string secret = daemon_->dir() + "/secret";
  std::ofstream(secret).flush();
  fs::create_hard_link(secret, daemon_->history_dir() + "/hard");
  fs::create_directory_symlink(private_.path(), daemon_->history_dir() + "/soft");
  std::ofstream(daemon_->history_dir() + "/written-by-root").flush();
  daemon_->kill_daemon();
  expect_users(kDaemonId, kHistoryId);
  for (const std::string& path : {secret, private_.path(), passwd_}) EXPECT_EQ(owner_of(path), 0U);
  EXPECT_EQ(owner_of(daemon_->history_dir() + "/written-by-root"), kHistoryId);
}

TEST_F(Users, ClientsAreIdentifiedDespiteHidepid) {
  start({}, "mount -t proc -o hidepid=2,gid=64903 proc /proc && exec");
  expect_users(kDaemonId, kHistoryId);
  EXPECT_THAT(test::run_vxs({"log"}, {{"XENSTORED_RUNDIR", daemon_->dir()}}).out,
              HasSubstr("confinement_tes"));
}

TEST_F(Users, OnlyHistoryLosesProtectionFromOomKiller) {
  if (run_in_shell("choom -n -900 true 2>&1").wait_status != 0) {
    // Only CAP_SYS_RESOURCE allows a negative score, so give the history program a simulated one.
    const std::string score = private_.path() + "/score";
    std::ofstream(score) << '-';
    int channel[2];
    ASSERT_EQ(::socketpair(AF_UNIX, SOCK_SEQPACKET, 0, channel), 0);
    ::close(channel[1]);
    ChildProcess history(
        {.argv = {"/usr/bin/unshare", "--mount", "bash", "-c",
                  R"(mount --bind "$0" /proc/$$/oom_score_adj && exec "$1" <&$2)", score,
                  required_env("VXS_BUILD_DIR") + "/daemon/vxenstored-history",
                  std::to_string(channel[0])},
         .env = {},
         .unset = {},
         .output = {}});
    ::close(channel[0]);
    ASSERT_TRUE(history.wait(kDefaultTimeout));
    EXPECT_EQ(contents(score), "0");
    return;
  }
  start({}, "exec choom -n -900 --");
  expect_users(kDaemonId, kHistoryId);
  EXPECT_EQ(proc_file(daemon_->daemon_pid(), "oom_score_adj"), "-900\n");
  EXPECT_EQ(proc_file(daemon_->history_pid(), "oom_score_adj"), "0\n");
}

TEST_F(Users, StoppedSupervisorDelaysOnlyOneRequest) {
  start();
  const auto trace = [&] {
    return client_->call(kControl, zstrings({"logfile", daemon_->dir() + "/trace"})).error();
  };
  support::stop_process(daemon_->supervisor_pid());
  const support::Stopwatch stopwatch({daemon_->daemon_pid()});
  for (int i = 0; i < 10; ++i) EXPECT_NE(trace(), "");
  EXPECT_LT(stopwatch.elapsed(), std::chrono::seconds(10));
  daemon_->supervisor().signal(SIGCONT);
  EXPECT_TRUE(eventually([&] { return trace().empty(); }));
}

TEST(WithoutTmpfs, WritesSurviveCrashAndShutdown) {
  support::require_mount_namespace();
  VxenstoredProcess daemon(
      VxenstoredOptions{.parent_dir = "/var/tmp",
                        .wrapper = {"/usr/bin/unshare", "--mount", "sh", "-c",
                                    R"(mount -t tmpfs -o ro none /dev/shm && exec "$0" "$@")"}});
  WireClient client(daemon.socket_path());
  ASSERT_EQ(write(client, "/a", "1"), "");
  daemon.kill_daemon();
  EXPECT_EQ(read(client, "/a"), "1");
  ASSERT_EQ(daemon.terminate(), 0);
  daemon.restart();
  WireClient next(daemon.socket_path());
  EXPECT_EQ(read(next, "/a"), "1") << daemon.output();
}

}  // namespace
}  // namespace vxs::users_test
