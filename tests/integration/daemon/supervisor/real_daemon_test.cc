// Tests for supervisor crashes, re-exec and hot swaps with the real daemon under a simulated
// systemd. Each request must receive exactly one reply, in order (docs/explanation/durability.md).
//
// IDs such as H7 in test names refer to docs/internals/conformance.md.
#include <gmock/gmock.h>
#include <linux/kcmp.h>
#include <signal.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <functional>
#include <memory>
#include <ranges>
#include <string>
#include <vector>

#include "daemon/process/crash_record.hh"
#include "daemon/process/signals.hh"
#include "daemon/supervisor/protocol/message.hh"
#include "daemon/supervisor/supervisor.hh"
#include "store/base/read_text.hh"
#include "tests/support/child_process.hh"
#include "tests/support/contents.hh"
#include "tests/support/crash_point_tracer.hh"
#include "tests/support/crash_points.hh"
#include "tests/support/fake_guest.hh"
#include "tests/support/fake_machine.hh"
#include "tests/support/fakexen_library.hh"
#include "tests/support/prerequisites.hh"
#include "tests/support/requests.hh"
#include "tests/support/shared_memory.hh"
#include "tests/support/supervisor/supervised.hh"
#include "tests/support/temp_dir.hh"
#include "tests/support/wire_client.hh"

namespace vxs::supervisor_test {
namespace {

using support::WireClient;
using support::zstrings;
using testing::Contains;
using testing::Not;

bool is_client(const std::string& name) { return supervisor::client_number(name).has_value(); }

class RealDaemonUnderSystemd : public ::testing::Test {
 protected:
  ~RealDaemonUnderSystemd() override {
    if (HasFailure() && supervised_) std::printf("log:\n%s\n", supervised_->output().c_str());
  }
  [[nodiscard]] LaunchOptions launch() const {
    return {.options = {"--backoff-max", "0ms", "--no-fork", "--xen", "off", "--state-dir",
                        dir_.path() + "/state", "--journal-dir", dir_.path() + "/journal",
                        "--pid-file", dir_.path() + "/pid"},
            .env = {{"NOTIFY_SOCKET", systemd_.address()},
                    {"VXENSTORED_MANAGED", "1"},
                    {"XENSTORED_RUNDIR", dir_.path()}},
            .listen_fds = systemd_.listen_fds(),
            .program = program_};
  }
  [[nodiscard]] std::string socket() const { return dir_.path() + "/socket"; }
  // Connects a client and makes sure that its connection is in systemd's descriptor store.
  std::unique_ptr<WireClient> client(bool is_managed = true) {
    std::unique_ptr<WireClient> conn;
    (void)systemd_.read();
    EXPECT_TRUE(eventually([&] {
      try {
        conn = std::make_unique<WireClient>(socket());
      } catch (const support::WireError&) {
      }
      return conn != nullptr;
    }));
    EXPECT_EQ(conn->call(support::kGetDomainPath, zstrings({"1"})).error(), "");
    // At the first start, the daemon may reply before its session area has reached the store.
    EXPECT_TRUE(eventually([&] {
      (void)systemd_.read();
      return !supervised_ || !is_managed ||
             (systemd_.store.contains("wire-area") && systemd_.stores_peer_of(conn->fd()));
    }));
    return conn;
  }
  /// Acts like `systemctl kill`, and returns the supervisor's wait status.
  std::optional<int> stop_unit() {
    supervised_->signal(SIGTERM);
    (void)eventually([&] {
      (void)systemd_.read();  // The supervisor waits for this before it exits.
      return supervised_->wait(milliseconds(0)).has_value();
    });
    return supervised_->wait(milliseconds(0));
  }
  /// Makes the supervisor reach the crash point `point`. Does not wait for replies to the requests
  /// that it sends.
  void trigger_crash_point(const std::string& point, WireClient& trigger,
                           std::unique_ptr<WireClient>& new_client) {
    const auto control = [&](std::uint32_t id, std::initializer_list<std::string_view> args) {
      trigger.send({.type = 0, .req_id = id, .tx_id = 0, .payload = zstrings(args)});
    };
    if (point == "supervisor-accepting" || point == "supervisor-accepted" ||
        point == "manager-notified") {
      new_client = std::make_unique<WireClient>(socket());
      try {
        new_client->send(
            {.type = support::kGetDomainPath, .req_id = 9, .tx_id = 0, .payload = zstrings({"9"})});
      } catch (const support::WireError&) {
        EXPECT_NE(point, "manager-notified") << "the connection should be in systemd's store";
      }
    } else if (point == "supervisor-released") {
      trigger = WireClient(socket());
    } else if (point == "supervisor-exec-read" || point == "supervisor-trial-started" ||
               point == "supervisor-taken-over") {
      control(1, {"live-update", "-f", program_});
      control(2, {"live-update", "-s"});
    } else {
      ASSERT_EQ(::kill(supervised_->daemon(), SIGKILL), 0);
    }
  }

  const std::string program_ = std::string(std::getenv("VXS_BUILD_DIR")) + "/daemon/vxenstored";
  support::TempDir dir_{support::scratch_parent()};
  FakeSystemd systemd_;
  std::unique_ptr<Supervised> supervised_;
};

// Regression test: the daemon took the socket lock that its own supervisor held for a conflict, and
// never started.
TEST_F(RealDaemonUnderSystemd, Bug_RebindsSocketThatIsMissingFromStore) {
  supervised_ = std::make_unique<Supervised>(launch());
  const auto conn = client();
  supervised_->signal(SIGKILL);
  ASSERT_TRUE(supervised_->wait());
  (void)systemd_.read();
  ASSERT_EQ(std::erase_if(systemd_.store,
                          [](const auto& entry) { return entry.first.starts_with("listen"); }),
            1U);
  supervised_->restart(launch());
  EXPECT_EQ(conn->call(support::kGetDomainPath, zstrings({"1"})).error(), "");
  (void)client();
}

TEST_F(RealDaemonUnderSystemd, I9_OnlyStopRequestEndsService) {
  supervised_ = std::make_unique<Supervised>(launch());
  const auto conn = client();
  const auto transaction = support::begin(*conn);
  for (const int signal : {SIGTERM, SIGINT}) {
    const std::string number = std::to_string(signal);
    support::Command kill;
    kill.argv = {"/bin/sh", "-c", "kill -" + number + " " + std::to_string(supervised_->pid())};
    ASSERT_EQ(support::ChildProcess(kill).wait(kDefaultTimeout), 0);
    ASSERT_TRUE(supervised_->wait_for_log("supervisor: ignoring signal " + number));
  }

  ASSERT_EQ(stop_unit(), W_EXITCODE(supervisor::kRestartExitCode, 0));
  (void)systemd_.read();
  supervised_->restart(launch());
  EXPECT_EQ(conn->call(support::kGetDomainPath, zstrings({"1"})).error(), "");
  EXPECT_EQ(support::end(*conn, transaction), "");
  EXPECT_FALSE(std::filesystem::exists(process::disconnect_record_path(socket())));

  ASSERT_TRUE(process::request_stop(supervised_->pid()));
  EXPECT_EQ(supervised_->wait(), 0);
  EXPECT_TRUE(std::filesystem::exists(process::disconnect_record_path(socket())));
}

TEST_F(RealDaemonUnderSystemd, SupervisorCrashClosesOnlyUnstoredClientAndKeepsItsWrites) {
  supervised_ = std::make_unique<Supervised>(launch());
  const auto old = client();
  systemd_.fill_queue();  // The next client stays out of the store, however slow the test is.
  WireClient young(socket());
  ASSERT_EQ(young.call(support::kWatch, zstrings({"/a", "t"})).error(), "");
  ASSERT_EQ(write(young, "/a", "acknowledged"), "");
  ASSERT_EQ(write(young, "/a", "uncommitted", support::begin(young)), "");
  (void)young.drain();
  supervised_->restart(launch());
  EXPECT_TRUE(young.closed_by_peer(kDefaultTimeout));
  EXPECT_EQ(read(*old, "/a"), "acknowledged");
  EXPECT_EQ(write(*client(), "/a", "later"), "");
}

TEST_F(RealDaemonUnderSystemd, LostJournalOrSessionAreaIsRecordedAsDisconnect) {
  supervised_ = std::make_unique<Supervised>(launch());
  for (const bool is_journal_lost : {false, true}) {
    const auto conn = client();
    const pid_t daemon = supervised_->daemon();
    if (is_journal_lost) {
      ASSERT_EQ(::kill(daemon, SIGSTOP), 0);  // It would otherwise recreate the journal.
      std::filesystem::remove_all(dir_.path() + "/journal");
      ASSERT_EQ(::kill(daemon, SIGKILL), 0);
    } else {
      ASSERT_TRUE(stop_unit());
      (void)systemd_.read();
      ASSERT_EQ(systemd_.store.erase("wire-area"), 1U);
      supervised_->restart(launch());
    }
    EXPECT_TRUE(eventually([&] {
      return std::filesystem::remove(process::disconnect_record_path(socket()));
    })) << "journal lost: "
        << is_journal_lost;
  }
}

TEST_F(RealDaemonUnderSystemd, KilledSupervisorCountsAsOneCrash) {
  const auto crashes = [&] {
    return process::read_crash_record(process::crash_record_path(socket()))->total_crashes;
  };
  supervised_ = std::make_unique<Supervised>(launch());
  (void)client();
  supervised_->signal(SIGKILL);
  ASSERT_TRUE(supervised_->wait());
  (void)systemd_.read();
  LaunchOptions unmanaged = launch();
  unmanaged.env.erase("VXENSTORED_MANAGED");
  supervised_->restart(unmanaged);
  (void)client(/*is_managed=*/false);
  EXPECT_EQ(crashes(), 1U);

  // Outside the unit, the daemon records the crash and continues.
  const pid_t daemon = supervised_->daemon();
  supervised_->signal(SIGKILL);
  ASSERT_TRUE(supervised_->wait());
  EXPECT_TRUE(eventually([&] { return crashes() == 2; }));
  ASSERT_EQ(::kill(daemon, SIGTERM), 0);
  // The daemon empties the pid file if it lacks the privileges to remove it.
  ASSERT_TRUE(eventually([&] { return read_text(dir_.path() + "/pid").value_or("").empty(); }));
  systemd_.store.clear();
  supervised_->restart(launch());
  (void)client();
  EXPECT_EQ(crashes(), 2U);
}

// Regression test: after a hot swap the daemon renames the listening socket. systemd ignored the
// new name as a duplicate, and then dropped the socket together with the old name.
TEST_F(RealDaemonUnderSystemd, Bug_RenamedSocketStaysInStore) {
  const auto listener = [&] {
    (void)systemd_.read();
    const auto found = systemd_.store.lower_bound("listen");
    return found != systemd_.store.end() && found->first.starts_with("listen") ? found->first : "";
  };
  supervised_ = std::make_unique<Supervised>(launch());
  (void)client();
  supervised_->signal(SIGKILL);
  ASSERT_TRUE(supervised_->wait());
  const std::string name = listener();
  auto entry = systemd_.store.extract(name);
  ASSERT_TRUE(entry);
  entry.key() = "listen";
  systemd_.store.insert(std::move(entry));
  supervised_->restart(launch());
  EXPECT_TRUE(eventually([&] { return listener() == name; })) << listener();
}

/// Starts with a daemon that a host's launcher has started, outside the unit.
class Transfer : public RealDaemonUnderSystemd {
 protected:
  void SetUp() override {
    support::Command command;
    command.argv = launch().options;
    command.argv.insert(command.argv.begin(), program_);
    std::erase(command.argv, "--no-fork");
    command.argv.insert(command.argv.end(), {"--quota", "nodes=4321"});
    command.env = {{"XENSTORED_RUNDIR", dir_.path()}};
    ASSERT_EQ(support::ChildProcess(command).wait(kDefaultTimeout), 0);
    launched_ = published_pid();
    ASSERT_GT(launched_, 0);
    conn_ = client();
    ASSERT_EQ(conn_->call(support::kWatch, zstrings({"/watched", "t"})).error(), "");
    tx_ = static_cast<std::uint32_t>(
        std::stoul(conn_->call(support::kTransactionStart, zstrings({""})).payload));
    ASSERT_EQ(conn_->call(support::kWrite, zstrings({"/watched"}) + "v", tx_).error(), "");
    (void)conn_->drain();
  }
  void TearDown() override {
    if (launched_ <= 0 || published_pid() != launched_) return;
    ::kill(launched_, SIGTERM);
    EXPECT_TRUE(eventually([&] { return !std::filesystem::exists(transfer_socket()); }));
  }

  [[nodiscard]] pid_t published_pid() const {
    return std::atoi(support::contents(dir_.path() + "/pid").c_str());
  }
  [[nodiscard]] std::string transfer_socket() const {
    return dir_.path() + "/.vxenstored/socket.supervisor";
  }
  [[nodiscard]] bool unit_serves() {
    return eventually([&] {
      (void)systemd_.read();
      return published_pid() == supervised_->pid();
    });
  }
  void expect_connection_intact() {
    EXPECT_EQ(conn_->call(support::kTransactionEnd, zstrings({"T"}), tx_).error(), "");
    EXPECT_EQ(conn_->drain().size(), 1U);
    EXPECT_EQ(conn_->call(support::kRead, zstrings({"/watched"})).payload, "v");
  }

  pid_t launched_ = 0;
  std::unique_ptr<WireClient> conn_;
  std::uint32_t tx_ = 0;
};

TEST_F(Transfer, UnitTakesOverClientsAndArguments) {
  supervised_ = std::make_unique<Supervised>(launch());
  ASSERT_TRUE(unit_serves()) << supervised_->output();
  EXPECT_THAT(support::contents("/proc/" + std::to_string(supervised_->daemon()) + "/cmdline"),
              testing::HasSubstr("nodes=4321"));
  EXPECT_TRUE(eventually([&] { return !std::filesystem::exists(transfer_socket()); }));
  EXPECT_FALSE(std::filesystem::exists(dir_.path() + "/.vxenstored/reports/socket.crashes"));
  expect_connection_intact();
}

TEST_F(Transfer, TransferredClientsSurviveKillOfBothProcesses) {
  supervised_ = std::make_unique<Supervised>(launch());
  ASSERT_TRUE(unit_serves()) << supervised_->output();
  (void)client();
  supervised_->signal(SIGKILL);
  ASSERT_TRUE(supervised_->wait());
  (void)systemd_.read();
  supervised_->restart(launch());
  ASSERT_TRUE(unit_serves()) << supervised_->output();
  expect_connection_intact();
}

TEST_F(Transfer, OldSupervisorContinuesIfSuccessorExitsWithoutConfirming) {
  {
    sockaddr_un address{.sun_family = AF_UNIX, .sun_path = {}};
    transfer_socket().copy(address.sun_path, sizeof(address.sun_path) - 1);
    const Descriptor successor(::socket(AF_UNIX, SOCK_SEQPACKET, 0));
    ASSERT_EQ(::connect(successor.get(), reinterpret_cast<sockaddr*>(&address), sizeof address), 0);
    char byte = 0;
    ASSERT_EQ(::recv(successor.get(), &byte, 1, 0), 1) << "the transfer did not begin";
  }
  expect_connection_intact();
  EXPECT_EQ(published_pid(), launched_);

  supervised_ = std::make_unique<Supervised>(launch());
  EXPECT_TRUE(unit_serves()) << "a later transfer must succeed:\n" << supervised_->output();
}

TEST_F(RealDaemonUnderSystemd, ClientsSurviveEachSupervisorCrashPoint) {
  supervised_ = std::make_unique<Supervised>(launch());
  const auto conn = client();
  const auto other = client();
  ASSERT_EQ(other->call(support::kWatch, zstrings({"/watched", "t"})).error(), "");
  ASSERT_EQ(other->drain().size(), 1U);
  auto points = supervisor_crash_points(true);
  const auto others = supervisor_crash_points(false);
  points.insert(points.end(), others.begin(), others.end());
  // This point requires a failed live update, which manager_test.cc covers.
  std::erase(points, "supervisor-falling-back");
  std::uint32_t round = 0;
  for (const auto& point : points) {
    SCOPED_TRACE(point);
    auto trigger = client();
    const std::string name = std::to_string(++round);
    const auto tx = static_cast<std::uint32_t>(
        std::stoul(conn->call(support::kTransactionStart, zstrings({""})).payload));
    ASSERT_EQ(conn->call(support::kWrite, zstrings({"/data"}) + name, tx).error(), "");
    // Wait until the previous round's clients have been removed from the store. Otherwise their
    // removal could trigger the crash point.
    if (point == "manager-notified") {
      ASSERT_TRUE(eventually([&] {
        (void)systemd_.read();
        return std::ranges::count_if(std::views::keys(systemd_.store), is_client) == 3;
      }));
    }
    ASSERT_TRUE(supervised_->arm_crash_point(point));
    conn->send({.type = support::kWrite,
                .req_id = 100 + round,
                .tx_id = 0,
                .payload = zstrings({"/watched"}) + name});
    std::unique_ptr<WireClient> new_client;
    trigger_crash_point(point, *trigger, new_client);
    const auto status = supervised_->wait();
    ASSERT_TRUE(status && WIFSIGNALED(*status) && WTERMSIG(*status) == SIGTRAP);
    (void)systemd_.read();
    supervised_->restart(launch());
    EXPECT_EQ(conn->reply(kDefaultTimeout).req_id, 100 + round);
    EXPECT_EQ(conn->call(support::kRead, zstrings({"/watched"})).payload, name);
    EXPECT_EQ(conn->call(support::kTransactionEnd, zstrings({"T"}), tx).error(), "");
    EXPECT_EQ(conn->call(support::kRead, zstrings({"/data"})).payload, name);
    EXPECT_FALSE(conn->receive(milliseconds(0)).has_value()) << "unexpected extra reply";
    // The watch event is delivered at least once, and may be duplicated (D14).
    EXPECT_FALSE(other->drain().empty());
    if (point == "supervisor-exec-read" || point == "supervisor-trial-started" ||
        point == "supervisor-taken-over") {
      EXPECT_EQ(trigger->reply().req_id, 1U);
      EXPECT_EQ(trigger->reply().req_id, 2U) << "expected exactly one reply to the update request";
      EXPECT_EQ(trigger->call(support::kGetDomainPath, zstrings({"2"})).error(), "");
    }
    if (point == "manager-notified") {
      EXPECT_EQ(new_client->reply().req_id, 9U);
    }
  }
}

/// Simulates a package upgrade that replaces the supervisor binary and then runs a live update.
class ReexecUnderSystemd : public RealDaemonUnderSystemd {
 protected:
  ReexecUnderSystemd() {
    std::filesystem::copy_file(program_, installed_supervisor_);
    std::filesystem::copy_file(program_ + "-history", installed_supervisor_ + "-history");
    LaunchOptions first = launch();
    first.program = installed_supervisor_;
    first.env["WATCHDOG_USEC"] = "600000000";
    supervised_ = std::make_unique<Supervised>(first);
  }
  void update_to(const std::string& script, WireClient& requester) {
    std::filesystem::remove(installed_supervisor_);
    std::ofstream(installed_supervisor_) << "#!/bin/bash\n" << script;
    std::filesystem::permissions(installed_supervisor_, std::filesystem::perms::owner_all);
    ASSERT_EQ(requester.call(0, zstrings({"live-update", "-f", program_})).error(), "");
    ASSERT_EQ(requester.call(0, zstrings({"live-update", "-s"})).error(), "");
  }
  /// Starts a re-exec and pauses it in a wrapper script, after the old supervisor binary has
  /// stopped and before the new one starts. finish_reexec() resumes it.
  void begin_reexec(WireClient& requester) {
    update_to("[ $1 != --version ] || exit 0\necho between\nuntil [ -e " + dir_.path() +
                  "/go ]; do sleep 0.01; done\nexec " + program_ + " \"$@\"\n",
              requester);
    ASSERT_TRUE(wait_for_log("between"));
  }
  void finish_reexec() const { std::ofstream(dir_.path() + "/go").flush(); }
  /// Like eventually(), but also processes systemd notifications.
  bool wait_until(const std::function<bool()>& condition) {
    return eventually([&] {
      (void)systemd_.read();
      return condition();
    });
  }
  bool wait_for_log(const std::string& text) {
    return wait_until([&] { return supervised_->output().find(text) != std::string::npos; });
  }

  const std::string installed_supervisor_ = dir_.path() + "/vxenstored";
};

TEST_F(ReexecUnderSystemd, H7_StoreTracksConnectsAndDisconnectsAcrossReexec) {
  const auto long_lived = client();
  auto short_lived = client();
  begin_reexec(*long_lived);
  (void)systemd_.read();
  systemd_.states.clear();
  systemd_.removed.clear();
  short_lived.reset();
  ASSERT_EQ(write(*long_lived, "/a", "1"), "");
  finish_reexec();
  EXPECT_TRUE(wait_until([&] { return std::ranges::any_of(systemd_.removed, is_client); }));
  const auto new_client = client();
  EXPECT_TRUE(wait_until(
      [&] { return std::ranges::count_if(std::views::keys(systemd_.store), is_client) == 2; }));
  EXPECT_EQ(std::ranges::count_if(systemd_.removed, is_client), 1);
  EXPECT_THAT(systemd_.states, Contains("WATCHDOG=1"));
  EXPECT_EQ(systemd_.collisions + systemd_.unknown_removals, 0U);

  supervised_->restart(launch());
  EXPECT_EQ(read(*long_lived, "/a"), "1");
  EXPECT_EQ(read(*new_client, "/a"), "1");
}

TEST_F(ReexecUnderSystemd, H7_WaitsUntilYoungClientsAreStored) {
  const auto requester = client();
  systemd_.fill_queue();
  WireClient before(socket());
  ASSERT_EQ(write(before, "/a", "1"), "");
  update_to("exec " + program_ + " \"$@\"\n", *requester);
  WireClient after(socket());
  ASSERT_EQ(read(after, "/a"), "1");
  ASSERT_TRUE(wait_for_log("resuming after a supervisor re-exec"));
  (void)systemd_.read();
  EXPECT_TRUE(systemd_.stores_peer_of(before.fd()));
  EXPECT_TRUE(systemd_.stores_peer_of(after.fd()));
}

// Regression test: the new supervisor unblocked the pending signal, which killed it.
TEST_F(ReexecUnderSystemd, Bug_I9_SurvivesSignalDuringReexec) {
  const auto long_lived = client();
  update_to("[ $1 = --version ] || kill $$\nexec " + program_ + " \"$@\"\n", *long_lived);
  EXPECT_TRUE(wait_for_log("supervisor: ignoring signal 15"));
  EXPECT_EQ(write(*client(), "/a", "1"), "");
}

TEST_F(ReexecUnderSystemd, Bug_H7_ClientsSurviveDaemonCrashDuringReexec) {
  support::require_package("procps", "command -v pgrep");
  const auto long_lived = client();
  update_to(
      "[ $1 != --version ] || { daemon=$(pgrep -oxP $PPID xenstored); kill -9 $daemon; "
      "exit; }\nexec " +
          program_ + " \"$@\"\n",
      *long_lived);
  EXPECT_TRUE(wait_for_log("resuming after a supervisor re-exec"));
  EXPECT_TRUE(wait_for_log("after a crash (signal 9)"));
  EXPECT_EQ(write(*long_lived, "/a", "1"), "");
  EXPECT_EQ(read(*client(), "/a"), "1");
}

// Regression test: the new supervisor exited because it could not monitor a daemon that a shell had
// already reaped.
TEST_F(ReexecUnderSystemd, Bug_H7_ClientsSurviveDaemonReapedDuringReexec) {
  support::require_package("procps", "command -v pgrep");
  const auto long_lived = client();
  update_to(
      "[ $1 != --version ] || exit 0\ndaemon=$(pgrep -oxP $$ xenstored)\nkill -9 $daemon\n"
      "while [ -e /proc/$daemon ]; do sleep 0.01; done\nexec " +
          program_ + " \"$@\"\n",
      *long_lived);
  ASSERT_TRUE(wait_for_log("after a crash (signal 9)")) << supervised_->output();
  EXPECT_EQ(write(*long_lived, "/a", "1"), "");
  EXPECT_EQ(read(*client(), "/a"), "1");
}

TEST_F(ReexecUnderSystemd, H7_RejectsBinaryThatFailsToRun) {
  update_to("exit 127\n", *client());
  EXPECT_TRUE(wait_for_log("--version check failed; continuing with the current version"));
  EXPECT_EQ(write(*client(), "/a", "1"), "");
}

class GuestsUnderSystemd : public RealDaemonUnderSystemd {
 protected:
  [[nodiscard]] LaunchOptions with_guests() const {
    LaunchOptions on_xen = launch();
    *(std::find(on_xen.options.begin(), on_xen.options.end(), "--xen") + 1) = "on";
    support::Command command;
    support::preload_fakexen(machine_.dir(), command);
    on_xen.env.insert(command.env.begin(), command.env.end());
    return on_xen;
  }
  support::FakeMachine machine_;
};

// Simulates `systemctl restart`. While the service is stopped, systemd holds all descriptors,
// including the session area, and the checkpoint also contains the ring state.
TEST_F(GuestsUnderSystemd, ServiceRestartIsTransparent) {
  supervised_ = std::make_unique<Supervised>(with_guests());
  const auto dom0 = client();
  machine_.create_domain(1);
  ASSERT_EQ(support::create_domain_path(*dom0, 1), "");
  support::FakeGuest guest(machine_.machine(), 1);
  ASSERT_EQ(dom0->call(support::kIntroduce, guest.introduce_payload()).error(), "");
  const std::string large_value(1900, 'm');
  for (const std::string round : {"1", "2", "3"}) {
    const auto tx = begin(guest);
    ASSERT_EQ(write(guest, "in" + round, "value", tx), "");
    const std::string bytes =
        support::encode({support::kWrite, 70, 0, zstrings({"half" + round}) + large_value});
    const std::size_t sent = guest.send_some(std::string_view(bytes).substr(0, 900));
    ASSERT_TRUE(guest.wait_for_field(support::GuestPage::kReqCons,
                                     guest.page().get(support::GuestPage::kReqProd)));
    ASSERT_EQ(stop_unit(), W_EXITCODE(supervisor::kRestartExitCode, 0));
    EXPECT_FALSE(std::filesystem::exists(process::disconnect_record_path(socket())));
    (void)systemd_.read();
    supervised_->restart(with_guests());
    guest.send_bytes(std::string_view(bytes).substr(sent));
    EXPECT_EQ(guest.reply(kDefaultTimeout).req_id, 70U);
    EXPECT_EQ(end(guest, tx), "");
    EXPECT_TRUE(read(guest, "half" + round) == large_value);
    EXPECT_EQ(read(*dom0, "/local/domain/1/in" + round), "value")
        << "dom0 should still be connected";
  }
}

// Regression test: each new daemon passed the listening socket and the event channel device to the
// supervisor again, which briefly removed them from systemd's store.
TEST_F(GuestsUnderSystemd, Bug_InheritedDescriptorsStayInStore) {
  supervised_ = std::make_unique<Supervised>(with_guests());
  const auto dom0 = client();
  const auto is_listener = [](const std::string& name) { return name.starts_with("listen"); };
  ASSERT_EQ(std::count_if(systemd_.store.begin(), systemd_.store.end(),
                          [&](const auto& entry) { return is_listener(entry.first); }),
            1);
  ASSERT_TRUE(systemd_.store.contains("evtchn"));
  systemd_.removed.clear();
  for (int i = 0; i < 3; ++i) {
    ASSERT_EQ(::kill(supervised_->daemon(), SIGKILL), 0);
    ASSERT_EQ(dom0->call(support::kGetDomainPath, zstrings({"1"})).error(), "");
    (void)systemd_.read();
  }
  EXPECT_TRUE(std::none_of(systemd_.removed.begin(), systemd_.removed.end(), is_listener));
  // Comparing descriptors other than sockets requires kcmp(), which a container may forbid.
  if (::syscall(SYS_kcmp, ::getpid(), ::getpid(), KCMP_FILE, 0, 0) != 0) return;
  EXPECT_THAT(systemd_.removed, Not(Contains("evtchn")));
}

// After the daemon recreates a deleted socket, the store must contain only the new one, which is
// then used when systemd restarts the service.
TEST_F(RealDaemonUnderSystemd, A1_RecreatedSocketReplacesStoredOne) {
  supervised_ = std::make_unique<Supervised>(launch());
  const auto conn = client();
  ASSERT_TRUE(std::filesystem::remove(socket()));
  const auto other = client();
  const auto listeners = [&] {
    (void)systemd_.read();
    return std::count_if(systemd_.store.begin(), systemd_.store.end(),
                         [](const auto& entry) { return entry.first.starts_with("listen"); });
  };
  EXPECT_TRUE(eventually([&] { return listeners() == 1; }));
  supervised_->signal(SIGKILL);
  ASSERT_TRUE(supervised_->wait());
  (void)systemd_.read();
  supervised_->restart(launch());
  EXPECT_EQ(client()->call(support::kGetDomainPath, zstrings({"1"})).error(), "");
  EXPECT_EQ(conn->call(support::kGetDomainPath, zstrings({"1"})).error(), "");
  EXPECT_EQ(other->call(support::kGetDomainPath, zstrings({"1"})).error(), "");
}

class HotSwapUnderSystemd : public GuestsUnderSystemd {
 protected:
  void SetUp() override { supervised_ = std::make_unique<Supervised>(with_guests()); }

  // Creates a hot swap target and returns its path. If `runnable` is false, exec fails for it.
  [[nodiscard]] std::string create_swap_target(bool runnable = true) const {
    std::string file = dir_.path() + (runnable ? "/other" : "/garbage");
    std::ofstream out(file, std::ios::binary);
    runnable ? void(out << std::ifstream("/bin/sleep", std::ios::binary).rdbuf())
             : void(out << "\x7f"
                           "ELF invalid header");
    out << "state_dump";  // Marks a binary that accepts a state stream.
    out.close();
    std::filesystem::permissions(file, std::filesystem::perms::owner_all);
    return file;
  }
  static void request_update(const std::string& file, WireClient& trigger) {
    trigger.send(
        {.type = 0, .req_id = 1, .tx_id = 0, .payload = zstrings({"live-update", "-f", file})});
    trigger.send({.type = 0, .req_id = 2, .tx_id = 0, .payload = zstrings({"live-update", "-s"})});
  }

  // Requests a hot swap to a program other than vxenstored, crashes the supervisor at `point`, and
  // restarts it.
  void crash_during_swap(const std::string& point, WireClient& trigger) {
    const std::string file = create_swap_target(point != "supervisor-exec-failed");
    ASSERT_TRUE(supervised_->arm_crash_point(point));
    request_update(file, trigger);
    std::optional<int> status;
    ASSERT_TRUE(eventually([&] {
      (void)systemd_.read();  // The supervisor blocks until systemd reads.
      status = supervised_->wait(milliseconds(1));
      return status.has_value();
    }));
    ASSERT_TRUE(WIFSIGNALED(*status) && WTERMSIG(*status) == SIGTRAP);
    (void)systemd_.read();
    supervised_->restart(with_guests());
  }
};

TEST_F(HotSwapUnderSystemd, ClientsSurviveSupervisorCrashDuringHotSwap) {
  const auto conn = client();
  ASSERT_EQ(conn->call(support::kWatch, zstrings({"/w", "t"})).error(), "");
  ASSERT_EQ(conn->drain().size(), 1U);
  for (const std::string point : {"supervisor-hold-read", "supervisor-held",
                                  "supervisor-handover-read", "supervisor-handover-started"}) {
    SCOPED_TRACE(point);
    const auto trigger = client();
    ASSERT_EQ(conn->call(support::kWrite, zstrings({"/w"}) + point).error(), "");
    crash_during_swap(point, *trigger);
    if (HasFatalFailure()) return;
    EXPECT_EQ(trigger->reply(kDefaultTimeout).req_id, 1U);
    const auto reply = trigger->reply(kDefaultTimeout);
    EXPECT_EQ(reply.req_id, 2U);
    EXPECT_NE(reply.payload, zstrings({"OK"}));
    EXPECT_EQ(trigger->call(support::kGetDomainPath, zstrings({"2"})).error(), "");
    EXPECT_EQ(conn->call(support::kRead, zstrings({"/w"})).payload, point);
    EXPECT_FALSE(conn->drain().empty());
    EXPECT_FALSE(conn->receive(milliseconds(0)).has_value()) << "unexpected extra reply";
  }
}

// The supervisor is killed after the daemon has quiesced, so the daemon must exit in order to be
// restarted.
TEST_F(HotSwapUnderSystemd, Bug_OrphanedDaemonLogsThatServiceManagerRestartsIt) {
  const auto conn = client();
  ASSERT_EQ(conn->call(support::kWrite, zstrings({"/w"}) + "1").error(), "");
  const auto trigger = client();
  const std::string file = create_swap_target();
  const std::string binary = std::filesystem::canonical(program_).string();
  {
    test::preserved::CrashPointTracer suspension(
        supervised_->daemon(), binary,
        test::preserved::read_crash_points(binary).at("swap-quiesced"),
        test::preserved::CrashPointTracer::Mode::kStopProcess);
    request_update(file, *trigger);
    ASSERT_TRUE(eventually([&] { return suspension.reached(); }));
    supervised_->signal(SIGKILL);
    ASSERT_TRUE(supervised_->wait().has_value());
  }
  EXPECT_TRUE(eventually([&] {
    return supervised_->output().find("the service manager will restart both") != std::string::npos;
  }));
  EXPECT_EQ(supervised_->output().find("no supervisor is running"), std::string::npos);
  (void)systemd_.read();
  supervised_->restart(with_guests());
  EXPECT_EQ(trigger->reply(kDefaultTimeout).req_id, 1U);
  EXPECT_EQ(trigger->reply(kDefaultTimeout).req_id, 2U);
  EXPECT_EQ(conn->call(support::kRead, zstrings({"/w"})).payload, "1");
}

// Just before it executes the new program, the supervisor clears systemd's descriptor store. A
// crash after that step closes all connections, but the state is preserved.
TEST_F(HotSwapUnderSystemd, CrashAfterClearingStoreClosesConnectionsButKeepsState) {
  for (const std::string point : {"supervisor-store-cleared", "supervisor-exec-prepared",
                                  "supervisor-exec-failed", "supervisor-renamed"}) {
    SCOPED_TRACE(point);
    const auto conn = client();
    const auto trigger = client();
    ASSERT_EQ(conn->call(support::kWrite, zstrings({"/w"}) + point).error(), "");
    crash_during_swap(point, *trigger);
    if (HasFatalFailure()) return;
    EXPECT_TRUE(conn->closed_by_peer(kDefaultTimeout));
    const auto found = client()->call(support::kRead, zstrings({"/w"}));
    if (point != "supervisor-renamed") {
      EXPECT_EQ(found.payload, point);
      continue;
    }
    EXPECT_EQ(found.error(), "ENOENT");
    EXPECT_TRUE(std::filesystem::exists(dir_.path() + "/state_dump"));
  }
}

}  // namespace
}  // namespace vxs::supervisor_test
