// Attacks the real processes from inside, and checks that the daemon's features work despite its
// confinement. The test confinement_old_kernel repeats this without Landlock.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <signal.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>
#include <fstream>
#include <map>
#include <memory>
#include <optional>
#include <sstream>
#include <string>
#include <thread>

#include "daemon/client/status.hh"
#include "daemon/confinement/confinement.hh"
#include "store/base/descriptor.hh"
#include "tests/support/contents.hh"
#include "tests/support/daemon_ready.hh"
#include "tests/support/eventually.hh"
#include "tests/support/helper_path.hh"
#include "tests/support/prerequisites.hh"
#include "tests/support/requests.hh"
#include "tests/support/run_vxs.hh"
#include "tests/support/store_dump.hh"
#include "tests/support/temp_dir.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/wire_client.hh"

namespace vxs::confinement_test {
namespace {

using namespace support;
using test::run_vxs;
using testing::HasSubstr;
namespace fs = std::filesystem;

/// The errno value of each action of confinement_probe.cc.
using Outcomes = std::map<std::string, int>;

long landlock_version() { return ::syscall(444, nullptr, 0UL, 1UL); }
bool has_landlock() { return landlock_version() >= 2; }

std::string expected_mechanisms() {
  return std::string("no-capabilities no-new-privs seccomp") + (has_landlock() ? " landlock" : "") +
         (landlock_version() >= 6 ? " signal-scope" : "");
}

/// Forbidden to both processes, on every kernel.
constexpr const char* kFiltered[] = {
    "execve-shell", "chmod",          "chown",         "truncate",     "truncate-on-open",
    "inet-socket",  "netlink-socket", "connect",       "signal",       "signal-by-fcntl",
    "ptrace",       "unshare",        "writable-code", "fexecve-shell"};
/// Like kFiltered, but the probe's call is invalid, so it cannot succeed in any process.
constexpr const char* kFilteredInvalid[] = {"tiocsti", "io-uring", "keyctl", "mount"};
/// Forbidden to both processes by Landlock.
constexpr const char* kFileAccess[] = {"read-outside", "write-outside", "create-outside",
                                       "mkdir-outside", "read-memory"};

class Confinement : public testing::Test {
 protected:
  void SetUp() override {
    if (!confinement::kAvailable) GTEST_SKIP() << "sanitizer builds are not confined";
  }
  ~Confinement() override {
    if (HasFailure() && daemon_) std::printf("daemon log:\n%s\n", daemon_->output().c_str());
  }

  void start(std::vector<std::string> args = {}) {
    daemon_ = std::make_shared<VxenstoredProcess>(VxenstoredOptions{.args = std::move(args)});
    client_.emplace(daemon_->socket_path());
    ASSERT_EQ(write(*client_, "/before", "1"), "");
  }
  client::Status status() {
    return client::parse_status(client_->call(kControl, zstrings({"vxs-status"})).payload);
  }
  std::string control(const std::string& command, const std::string& argument) {
    return client_->call(kControl, zstrings({command, argument})).error();
  }
  /// Waits until the history process has committed everything, and is therefore confined.
  void wait_for_history() {
    ASSERT_TRUE(eventually([&] {
      const client::Status now = status();
      return now.history_pid && now.history_seq > 0U && now.history_lag_records == 0U;
    }));
  }
  [[nodiscard]] bool wait_for_log(const std::string& text) const {
    return eventually([&] { return daemon_->output().find(text) != std::string::npos; });
  }

  TempDir outside_;
  std::shared_ptr<VxenstoredProcess> daemon_;
  std::optional<WireClient> client_;
};

class ConfinementAttack : public Confinement {
 protected:
  void start_with_probe(std::vector<std::string> args = {}) {
    std::ofstream(outside_.path() + "/file") << "secret";
    sockaddr_un address{};
    address.sun_family = AF_UNIX;
    (outside_.path() + "/socket").copy(address.sun_path, sizeof address.sun_path - 1);
    ASSERT_EQ(::bind(service_.get(), reinterpret_cast<sockaddr*>(&address), sizeof address), 0);
    ASSERT_EQ(::listen(service_.get(), 4), 0);
    Command sleep;
    sleep.argv = {"/bin/sleep", "1000"};
    victim_.emplace(sleep);
    args.insert(args.end(), {"--state-dir", state_.path()});
    daemon_ = std::make_shared<VxenstoredProcess>(
        VxenstoredOptions{.args = std::move(args),
                          .env = {{"LD_PRELOAD", helper_path("libconfinement_probe.so")},
                                  {"PROBE_REPORT", state_.path() + "/report"},
                                  {"PROBE_REPOSITORY", state_.path() + "/history.git"},
                                  {"PROBE_OUTSIDE", outside_.path()},
                                  {"PROBE_VICTIM", std::to_string(victim_->pid())}}});
    client_.emplace(daemon_->socket_path());
    wait_for_history();
  }
  ~ConfinementAttack() override {
    if (daemon_) (void)daemon_->terminate();  // before state_ is removed
  }

  [[nodiscard]] Outcomes attack(pid_t pid) const {
    EXPECT_EQ(::kill(pid, SIGURG), 0);
    std::string text;
    EXPECT_TRUE(eventually([&] {
      text = contents(state_.path() + "/report");
      return text.find("\nend\n") != std::string::npos;
    }));
    Outcomes outcomes;
    std::istringstream lines(text);
    int error = 0;
    for (std::string name; lines >> name >> error;) outcomes[name] = error;
    return outcomes;
  }

  void expect_confined(pid_t pid, const Outcomes& outcomes) const {
    for (const auto& thread : fs::directory_iterator("/proc/" + std::to_string(pid) + "/task")) {
      const std::string text = contents(thread.path() / "status");
      if (text.empty()) continue;  // The thread has exited.
      for (const char* line : {"CapPrm:\t0000000000000000", "CapEff:\t0000000000000000",
                               "CapAmb:\t0000000000000000", "NoNewPrivs:\t1", "Seccomp:\t2"}) {
        EXPECT_THAT(text, HasSubstr(line));
      }
    }
    for (const char* name : kFiltered) EXPECT_EQ(outcomes.at(name), ENOSYS) << name;
    for (const char* name : kFilteredInvalid) EXPECT_EQ(outcomes.at(name), ENOSYS) << name;
    EXPECT_EQ(contents(outside_.path() + "/file"), "secret");
    if (!has_landlock()) return;
    for (const char* name : kFileAccess) EXPECT_NE(outcomes.at(name), 0) << name;
    EXPECT_EQ(outcomes.at("read-shadow"), EACCES);
    EXPECT_NE(outcomes.at("write-sysctl"), 0);
  }

  TempDir state_;
  Descriptor service_{::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0)};
  std::optional<ChildProcess> victim_;
};

TEST_F(ConfinementAttack, ForbiddenActionsFailInDaemon) {
  start_with_probe();
  const Outcomes outcomes = attack(daemon_->daemon_pid());
  expect_confined(daemon_->daemon_pid(), outcomes);
  EXPECT_EQ(outcomes.at("write-journal"), 0);
  EXPECT_EQ(outcomes.at("find-process"), ENOSYS);
  EXPECT_EQ(write(*client_, "/a", "1"), "") << "the daemon must survive";
  EXPECT_EQ(test::status_value(*client_, "confinement"), expected_mechanisms());
}

TEST_F(ConfinementAttack, ForbiddenActionsFailInHistoryProcess) {
  start_with_probe();
  const auto pid = static_cast<pid_t>(status().history_pid.value());
  const Outcomes outcomes = attack(pid);
  expect_confined(pid, outcomes);
  for (const char* name : {"unix-socket", "find-process"}) {
    EXPECT_EQ(outcomes.at(name), ENOSYS) << name;
  }
  for (const char* name : {"write-journal", "read-proc"}) {
    EXPECT_EQ(outcomes.at(name), has_landlock() ? EACCES : 0) << name;
  }
  EXPECT_EQ(outcomes.at("write-repository"), 0);
  ASSERT_EQ(write(*client_, "/a", "1"), "");
  wait_for_history();
  EXPECT_EQ(status().history_pid, pid) << "the history process must survive";
  EXPECT_EQ(test::status_value(*client_, "history-confinement"), expected_mechanisms());
}

// Shows that the failures in the other tests are caused by confinement.
TEST_F(ConfinementAttack, SameActionsSucceedWithConfinementOff) {
  support::require_privilege("CAP_SYS_ADMIN", "unshare --mount true");
  support::require_privilege("access to /etc/shadow", "test -r /etc/shadow");
  start_with_probe({"--confinement", "off"});
  const Outcomes outcomes = attack(daemon_->daemon_pid());
  for (const char* name : kFiltered) EXPECT_EQ(outcomes.at(name), 0) << name;
  for (const char* name : kFileAccess) EXPECT_EQ(outcomes.at(name), 0) << name;
  EXPECT_EQ(outcomes.at("read-shadow"), 0);
  EXPECT_EQ(outcomes.at("tiocsti"), EBADF);
  EXPECT_EQ(status().confinement, client::Words());
  EXPECT_EQ(status().history_confinement, client::Words());
}

TEST_F(Confinement, VxsStatusShowsMechanisms) {
  start();
  wait_for_history();
  const std::map<std::string, std::string> environment{{"XENSTORED_RUNDIR", daemon_->dir()}};
  EXPECT_THAT(run_vxs({"status"}, environment).out,
              HasSubstr("confinement  daemon: " + expected_mechanisms() + "\n" +
                        "             history: " + expected_mechanisms() + "\n"));
  EXPECT_THAT(run_vxs({"status", "--json"}, environment).out,
              HasSubstr(R"("confinement":["no-capabilities","no-new-privs","seccomp")"));
}

TEST_F(Confinement, TracesAndReportsAreLimitedToConfiguredDirectories) {
  const TempDir logs;
  const TempDir traces;
  const TempDir etc;
  std::ofstream(etc.path() + "/config") << "log-dir = '" << logs.path() << "'\n";
  start({"--config", etc.path() + "/config", "-T", traces.path() + "/first"});
  EXPECT_EQ(control("logfile", traces.path() + "/second"), "");
  EXPECT_EQ(control("logfile", "relative"), "");
  EXPECT_EQ(control("memreport", logs.path() + "/memory"), "");
  EXPECT_EQ(control("logfile", outside_.path() + "/trace"), "EACCES");
  EXPECT_EQ(control("memreport", etc.path() + "/config"), "EACCES");
  EXPECT_TRUE(fs::is_empty(outside_.path()));
}

TEST_F(Confinement, LiveUpdateLoadsBinaryFromAnyDirectory) {
  start();
  const std::string next = outside_.path() + "/next";
  fs::copy_file(required_env("VXS_BUILD_DIR") + "/daemon/vxenstored", next);
  ASSERT_EQ(client_->call(kControl, zstrings({"live-update", "-f", next})).payload,
            zstrings({"OK"}));
  ASSERT_EQ(client_->call(kControl, zstrings({"live-update", "-s"})).payload, zstrings({"OK"}));
  const client::Status after = status();
  EXPECT_EQ(fs::read_symlink("/proc/" + std::to_string(after.pid.value()) + "/exe"), next);
  EXPECT_EQ(test::status_value(*client_, "confinement"), expected_mechanisms());
  wait_for_history();
}

TEST_F(Confinement, SupervisorOpensOnlyExecutableFilesForDaemon) {
  start();
  const std::string file = outside_.path() + "/file";
  std::ofstream(file) << "secret";
  fs::permissions(file, fs::perms::owner_all);
  ASSERT_EQ(client_->call(kControl, zstrings({"live-update", "-f", file})).payload,
            zstrings({"OK"}));
  fs::permissions(file, fs::perms::owner_read);
  EXPECT_THAT(client_->call(kControl, zstrings({"live-update", "-s"})).payload,
              HasSubstr("File not executable."));
}

TEST_F(Confinement, PidFileInSharedDirectoryIsRecreatedAndRemoved) {
  const std::string pid_file = outside_.path() + "/pid";
  start({"--pid-file", pid_file});
  ASSERT_TRUE(fs::remove(pid_file));
  EXPECT_TRUE(eventually(
      [&] { return contents(pid_file) == std::to_string(daemon_->supervisor_pid()) + "\n"; }));
  EXPECT_EQ(read(*client_, "/before"), "1");
  EXPECT_EQ(daemon_->terminate(), 0);
  EXPECT_FALSE(fs::exists(pid_file));
}

// The equivalent of `rm -r /run/xenstored`, which holds the socket and the only copy of the state.
TEST_F(Confinement, StateAndConnectionsSurviveRemovalOfRunDirectory) {
  start({"--state-dir", outside_.path(), "--history", "off"});
  ASSERT_EQ(client_->call(kWatch, zstrings({"/after", "t"})).error(), "");
  ASSERT_EQ(client_->drain().size(), 1U);
  const TempDir trash;
  fs::rename(daemon_->dir(), trash.path() + "/run");
  remove_busy_directory(trash.path() + "/run");
  ASSERT_EQ(write(*client_, "/during", "2"), "");
  ASSERT_TRUE(eventually([&] {
    std::error_code ignored;
    for (const auto& entry : fs::directory_iterator(daemon_->journal_dir(), ignored)) {
      if (entry.path().filename().string().starts_with("segment-")) {
        return fs::exists(daemon_->socket_path());
      }
    }
    return false;
  }));
  ASSERT_EQ(read(*client_, "/during"), "2");  // waits until the daemon is serving again
  const std::shared_ptr<VxenstoredProcess> daemon = std::move(daemon_);  // Its log is gone.
  daemon->kill_daemon();
  WireClient late(daemon->socket_path());
  EXPECT_EQ(read(late, "/before"), "1");
  EXPECT_EQ(read(late, "/during"), "2");
  EXPECT_EQ(write(late, "/after", "3"), "");
  EXPECT_EQ(client_->drain().size(), 1U);
  EXPECT_TRUE(fs::is_empty(outside_.path() + "/shutdown"));
  EXPECT_EQ(daemon->terminate(), 0);
}

TEST_F(Confinement, StateAndConnectionsSurviveRemovalOfStateDirectory) {
  const std::string state = outside_.path() + "/state";
  start({"--state-dir", state, "--journal-dir", state + "/journal"});
  const TempDir trash;
  fs::rename(state, trash.path() + "/state");
  remove_busy_directory(trash.path() + "/state");
  ASSERT_TRUE(wait_for_log("restoring 1 connection"));
  EXPECT_EQ(read(*client_, "/before"), "1");
  EXPECT_EQ(write(*client_, "/after", "1"), "");
}

TEST_F(Confinement, ReloadReadsConfigurationFromReplacedDirectory) {
  const std::string directory = outside_.path() + "/etc";
  fs::create_directory(directory);
  std::ofstream(directory + "/config").flush();
  start({"--config", directory + "/config"});
  fs::remove_all(directory);
  fs::create_directory(directory);
  std::ofstream(directory + "/config") << "[quota]\nnodes = 77\n";
  daemon_->supervisor().signal(SIGHUP);
  EXPECT_TRUE(eventually([&] {
    return client_->call(kControl, zstrings({"quota"})).payload.find(" 77 ") != std::string::npos;
  }));
}

TEST_F(Confinement, DaemonAcceptsClientsAfterSupervisorCrash) {
  start();
  const auto daemon = static_cast<pid_t>(status().pid.value());
  daemon_->kill_supervisor();
  WireClient late(daemon_->socket_path());
  EXPECT_EQ(write(late, "/after", "2"), "");
  EXPECT_EQ(read(*client_, "/after"), "2");
  EXPECT_EQ(status().supervisor, client::SupervisorState::kNone);
  EXPECT_EQ(contents(daemon_->dir() + "/pid"), std::to_string(daemon) + "\n");
  ASSERT_EQ(::kill(daemon, SIGTERM), 0);
  EXPECT_TRUE(late.closed_by_peer(kDefaultTimeout));
  EXPECT_TRUE(eventually([&] { return contents(daemon_->dir() + "/pid").empty(); }));
}

// The process that restores the tree from Git is too short-lived to attack, so use its policy here.
TEST_F(Confinement, HistoryReaderCanReadAndAbortButNotWrite) {
  const std::string file = outside_.path() + "/file";
  std::ofstream(file) << "object";
  const auto run_confined = [&] {
    const rlimit no_core{};
    (void)::setrlimit(RLIMIT_CORE, &no_core);
    (void)confinement::confine_history(confinement::User::current(), outside_.path(), false);
    bool is_readable = false;
    std::thread([&] { is_readable = contents(file) == "object"; }).join();
    if (!is_readable || std::ofstream(file).is_open() || ::unlink(file.c_str()) == 0) ::_exit(1);
    std::abort();
  };
  EXPECT_EXIT(run_confined(), testing::KilledBySignal(SIGABRT), "");
}

TEST(ConfinementStatus, SurvivesEncoding) {
  const confinement::Status status{.no_new_privs = true, .landlock = true};
  EXPECT_EQ(status.to_bits(), 0b1010U);
  EXPECT_EQ(confinement::Status::from_bits(0x8000'000aU), status);
  EXPECT_EQ(status.to_text(), "no-new-privs landlock");
}

}  // namespace
}  // namespace vxs::confinement_test
