// Tests for the supervisor under systemd, which is simulated by a datagram socket (FakeSystemd).
//
// IDs such as I6 in test names refer to docs/internals/conformance.md.
#include <gmock/gmock.h>
#include <signal.h>
#include <sys/wait.h>

#include <algorithm>
#include <atomic>
#include <fstream>
#include <memory>
#include <random>
#include <string>
#include <thread>
#include <vector>

#include "daemon/process/crash_record.hh"
#include "daemon/process/signals.hh"
#include "daemon/supervisor/service_manager.hh"
#include "daemon/supervisor/supervisor.hh"
#include "tests/support/contents.hh"
#include "tests/support/processes.hh"
#include "tests/support/supervisor/supervised.hh"

namespace vxs::supervisor_test {
namespace {

using ::testing::Contains;
using ::testing::Key;
using ::testing::Not;
using ::testing::StartsWith;

class SupervisorUnderSystemd : public ::testing::Test {
 protected:
  [[nodiscard]] LaunchOptions launch(std::map<std::string, std::string> env = {}) const {
    env.emplace("NOTIFY_SOCKET", systemd_.address());
    env.emplace("VXENSTORED_MANAGED", "1");  // As in systemd/vxenstored.service.
    return {
        .options = {}, .env = std::move(env), .command = {}, .listen_fds = systemd_.listen_fds()};
  }
  /// Processes notifications until the descriptor store has `count` entries. Returns false on
  /// timeout.
  bool wait_for_store_size(std::size_t count) {
    return eventually([&] {
      (void)systemd_.read();
      return systemd_.store.size() == count;
    });
  }
  std::ptrdiff_t count_notifications(const std::string& state) {
    (void)systemd_.read();
    return std::count(systemd_.states.begin(), systemd_.states.end(), state);
  }
  FakeSystemd systemd_;
};

TEST_F(SupervisorUnderSystemd, I6_ReportsReadyOnce) {
  Supervised supervised(launch({{"FAKE_HELD", "1"}}));
  ASSERT_TRUE(eventually([&] { return supervised.starts() == 1; }));
  EXPECT_EQ(count_notifications("READY=1"), 0);
  supervised.unblock_daemon();
  Client client(supervised.socket());
  ASSERT_EQ(client.call(Op::kPing, 1), 1U);
  EXPECT_TRUE(eventually([&] { return count_notifications("READY=1") == 1; }));
  client.send(Op::kRaise, SIGKILL);
  ASSERT_EQ(client.call(Op::kPing, 2), 2U);
  supervised.signal(SIGTERM);
  ASSERT_TRUE(supervised.wait());
  EXPECT_EQ(count_notifications("READY=1"), 1);
  EXPECT_EQ(count_notifications("STOPPING=1"), 1);
}

// A daemon that finds another instance running exits with status 0. The supervisor must still
// report readiness, so that dependent units can start.
TEST_F(SupervisorUnderSystemd, I6_ReportsReadyIfAnotherDaemonIsAlreadyRunning) {
  LaunchOptions second = launch();
  second.command = {"/bin/true"};
  Supervised supervised(second);
  EXPECT_EQ(supervised.wait(), 0);
  EXPECT_EQ(count_notifications("READY=1"), 1);
}

TEST_F(SupervisorUnderSystemd, StoresEachDescriptorUnderUniqueName) {
  Supervised supervised(launch());
  std::vector<std::unique_ptr<Client>> clients;
  for (int i = 0; i < 30; ++i) {
    clients.push_back(std::make_unique<Client>(supervised.socket()));
    ASSERT_EQ(clients.back()->call(Op::kPing, 1), 1U);
  }
  ASSERT_TRUE(clients.front()->call(Op::kKeep, 17));
  EXPECT_TRUE(wait_for_store_size(32));
  EXPECT_THAT(systemd_.store, Contains(Key("listen")));
  EXPECT_THAT(systemd_.store, Contains(Key("extra")));
  EXPECT_THAT(systemd_.store, Contains(Key(StartsWith("client-"))).Times(30));
  // A daemon restart must not store any descriptor twice, and a descriptor that is replaced must be
  // removed from the store first.
  clients.front()->send(Op::kRaise, SIGKILL);
  ASSERT_TRUE(clients.front()->call(Op::kKeep, 18));
  clients.resize(10);
  EXPECT_TRUE(wait_for_store_size(12));
  ASSERT_TRUE(clients.front()->call(Op::kRelease));
  EXPECT_TRUE(wait_for_store_size(11));
  EXPECT_EQ(systemd_.collisions, 0U);
  EXPECT_EQ(systemd_.polled_fd_count, 0U);
  EXPECT_EQ(systemd_.unknown_removals, 0U);
}

TEST_F(SupervisorUnderSystemd, ClientsSurviveSupervisorKill) {
  auto supervised = std::make_unique<Supervised>(launch());
  Client client(supervised->socket());
  Client other(supervised->socket());
  ASSERT_TRUE(client.call(Op::kKeep, 99));
  ASSERT_EQ(other.call(Op::kPing, 1), 1U);
  ASSERT_TRUE(wait_for_store_size(4));
  for (int round = 0; round < 3; ++round) {
    supervised->signal(SIGKILL);
    ASSERT_TRUE(supervised->wait());
    // This client waits in the backlog of the stored listening socket.
    Client pending(supervised->socket());
    supervised->restart(launch());
    EXPECT_EQ(client.call(Op::kInherited), 4U);
    EXPECT_EQ(client.call(Op::kExtra), 99U);
    EXPECT_EQ(client.call(Op::kSupervisorPid), static_cast<std::uint64_t>(supervised->pid()));
    EXPECT_EQ(other.call(Op::kPing, 2), 2U);
    EXPECT_EQ(pending.call(Op::kPing, 3), 3U);
    EXPECT_TRUE(wait_for_store_size(5));
    pending.send(Op::kHangUp);
    EXPECT_TRUE(wait_for_store_size(4));
  }
  EXPECT_EQ(count_notifications("READY=1"), 4);
  EXPECT_EQ(systemd_.collisions, 0U);
  EXPECT_EQ(systemd_.unknown_removals, 0U);
}

TEST_F(SupervisorUnderSystemd, ClientsSurviveSupervisorKillsAtRandomTimes) {
  auto supervised = std::make_unique<Supervised>(launch());
  std::vector<std::unique_ptr<Client>> clients;
  for (int i = 0; i < 4; ++i) {
    clients.push_back(std::make_unique<Client>(supervised->socket()));
    ASSERT_EQ(clients.back()->call(Op::kPing, 1), 1U);
  }
  ASSERT_TRUE(wait_for_store_size(5));
  std::atomic<bool> stop{false};
  std::atomic<int> violations{0};
  std::vector<std::thread> threads;
  for (auto& client : clients) {
    threads.emplace_back([&] {
      for (std::uint64_t i = 1; !stop; ++i) {
        if (client->call(Op::kPing, i) != i) ++violations;
      }
    });
  }
  std::minstd_rand random(7);
  for (int kills = 0; kills < 30; ++kills) {
    // Delay: varies the moment of the kill.
    std::this_thread::sleep_for(std::chrono::microseconds(random() % 100'000));
    supervised->signal(SIGKILL);
    EXPECT_TRUE(supervised->wait());
    (void)systemd_.read();
    supervised->restart(launch());
  }
  stop = true;
  for (auto& thread : threads) thread.join();
  EXPECT_EQ(violations, 0) << supervised->output();
  EXPECT_TRUE(wait_for_store_size(5));
}

/// Makes the supervisor reach the crash point `point`, either with a request from `client` or by
/// opening a new connection. Returns the new connection, if any.
std::unique_ptr<Client> trigger_crash_point(const std::string& point, Client& client,
                                            const std::string& socket) {
  if (point == "supervisor-accepting" || point == "supervisor-accepted" ||
      point == "manager-notified") {
    return std::make_unique<Client>(socket);
  }
  if (point == "supervisor-released") {
    client.send(Op::kHangUp);
  } else if (point == "supervisor-keep-read" || point == "supervisor-kept") {
    client.send(Op::kKeep, 7);
  } else if (point == "supervisor-exec-read" || point == "supervisor-trial-started" ||
             point == "supervisor-taken-over") {
    client.send(Op::kUpdate, 1);
  } else if (point == "supervisor-falling-back") {
    client.send(Op::kUpdate, 0);
  } else {
    client.send(Op::kRaise, SIGKILL);
  }
  return nullptr;
}

TEST_F(SupervisorUnderSystemd, ClientsSurviveEachSupervisorCrashPoint) {
  auto supervised = std::make_unique<Supervised>(launch());
  std::vector<std::unique_ptr<Client>> clients;
  for (int i = 0; i < 4; ++i) {
    clients.push_back(std::make_unique<Client>(supervised->socket()));
    ASSERT_EQ(clients.back()->call(Op::kPing, 1), 1U);
  }
  ASSERT_TRUE(clients.front()->call(Op::kKeep, 7));
  auto points = supervisor_crash_points(true);
  const auto others = supervisor_crash_points(false);
  points.insert(points.end(), others.begin(), others.end());
  ASSERT_GT(points.size(), 15U);
  for (const auto& point : points) {
    SCOPED_TRACE(point);
    // Wait until systemd has every descriptor, because the crash would lose any that it does not
    // have yet.
    ASSERT_TRUE(wait_for_store_size(clients.size() + 2));
    Client trigger(supervised->socket());
    ASSERT_EQ(trigger.call(Op::kPing, 2), 2U);
    ASSERT_TRUE(wait_for_store_size(clients.size() + 3));
    ASSERT_TRUE(supervised->arm_crash_point(point));
    auto new_client = trigger_crash_point(point, trigger, supervised->socket());
    const auto status = supervised->wait();
    ASSERT_TRUE(status && WIFSIGNALED(*status) && WTERMSIG(*status) == SIGTRAP);
    (void)systemd_.read();
    supervised->restart(launch());
    for (const auto& client : clients) ASSERT_EQ(client->call(Op::kPing, 3), 3U);
    EXPECT_EQ(clients.front()->call(Op::kExtra), 7U);
    // The new connection is lost with the supervisor, except at this point, where systemd has
    // already received it.
    if (point == "manager-notified") {
      ASSERT_EQ(new_client->call(Op::kPing, 4), 4U);
    }
    new_client.reset();
    trigger.send(Op::kHangUp);
  }
  ASSERT_TRUE(wait_for_store_size(clients.size() + 2));
  EXPECT_EQ(systemd_.collisions, 0U);
  EXPECT_EQ(systemd_.unknown_removals, 0U);
}

TEST_F(SupervisorUnderSystemd, NewSupervisorDoesNotReuseDescriptorNames) {
  auto supervised = std::make_unique<Supervised>(launch());
  Client client(supervised->socket());
  ASSERT_EQ(client.call(Op::kPing, 1), 1U);
  ASSERT_TRUE(wait_for_store_size(2));
  const std::string used = systemd_.store.begin()->first;
  client.send(Op::kHangUp);
  ASSERT_TRUE(wait_for_store_size(1));
  supervised->restart(launch());
  Client second(supervised->socket());
  ASSERT_EQ(second.call(Op::kPing, 1), 1U);
  ASSERT_TRUE(wait_for_store_size(2));
  EXPECT_NE(systemd_.store.begin()->first, used);
}

// The kernel's queue for a datagram socket can be as short as ten messages.
TEST_F(SupervisorUnderSystemd, UnresponsiveSystemdDoesNotStallClients) {
  Supervised supervised(launch());
  std::vector<std::unique_ptr<Client>> clients;
  for (int i = 0; i < 600; ++i) {
    clients.push_back(std::make_unique<Client>(supervised.socket()));
    ASSERT_EQ(clients.back()->call(Op::kPing, 1), 1U);
  }
  for (int i = 0; i < 300; ++i) clients.pop_back();
  // Replace and release a descriptor before systemd has stored it.
  for (std::uint64_t i = 0; i < 10; ++i) ASSERT_TRUE(clients.front()->call(Op::kKeep, i));
  ASSERT_TRUE(clients.front()->call(Op::kRelease));
  ASSERT_TRUE(clients.front()->call(Op::kKeep, 10));
  ASSERT_TRUE(eventually([&] { return count_open_fds(supervised.pid()) < 400; }));
  EXPECT_TRUE(wait_for_store_size(302));
  EXPECT_EQ(systemd_.collisions, 0U);
  EXPECT_EQ(systemd_.unknown_removals, 0U);
}

/// Starts with one client that systemd has stored.
class YoungClients : public SupervisorUnderSystemd {
 protected:
  void SetUp() override {
    ASSERT_EQ(old_.call(Op::kPing, 1), 1U);
    ASSERT_TRUE(wait_for_store_size(2));
  }
  /// Opens, uses and closes a connection. Returns false if that took too long to count as short.
  bool connect_briefly() {
    const auto fds = supervised_.fds_when_idle();
    const auto start = std::chrono::steady_clock::now();
    EXPECT_EQ(Client(supervised_.socket()).call(Op::kPing, 1), 1U);
    EXPECT_TRUE(eventually([&] { return count_open_fds(supervised_.pid()) <= fds; }));
    support::wait_until_asleep(supervised_.pid());
    (void)systemd_.read();
    return std::chrono::steady_clock::now() - start < supervisor::kStoreDelay;
  }
  void connect_while_queue_is_full() {
    systemd_.fill_queue();
    for (int i = 0; i < 30; ++i)
      EXPECT_EQ(young_.emplace_back(supervised_.socket()).call(Op::kPing, 1), 1U);
  }
  void expect_young_clients_connected() {
    for (Client& client : young_) ASSERT_EQ(client.call(Op::kPing, 2), 2U);
  }
  /// Returns once the daemon has exited and the supervisor is waiting for systemd.
  void wait_until_blocked(pid_t daemon) {
    EXPECT_TRUE(eventually([&] { return support::process_state(daemon) == 'X'; }));
    support::wait_until_asleep(supervised_.pid());
  }
  void restart_unit_after_exit() {
    ASSERT_TRUE(eventually([&] {
      (void)systemd_.read();
      return supervised_.wait(milliseconds(0)).has_value();
    }));
    EXPECT_EQ(supervised_.wait(), W_EXITCODE(supervisor::kRestartExitCode, 0));
    (void)systemd_.read();
    supervised_.fail_with(std::nullopt);
    supervised_.restart(launch());
  }
  [[nodiscard]] std::string disconnects() const {
    return support::contents(process::disconnect_record_path(supervised_.socket()));
  }

  Supervised supervised_{launch()};
  Client old_{supervised_.socket()};
  std::vector<Client> young_;
};

TEST_F(YoungClients, ShortConnectionsDoNotReachSystemd) {
  std::size_t fast = 0;
  std::size_t slow = 0;
  ASSERT_TRUE(eventually([&] {
    ++(connect_briefly() ? fast : slow);
    return fast == 20;
  }));
  // Clients are stored in order, so no earlier one can follow this one.
  const Client last(supervised_.socket());
  ASSERT_TRUE(
      eventually([&] { return systemd_.read() > 0 && systemd_.stores_peer_of(last.fd()); }));
  EXPECT_EQ(systemd_.store.size(), 3U);
  EXPECT_LE(systemd_.removed.size(), slow);
}

TEST_F(YoungClients, ClosedConnectionCausesNoLaterWakeUp) {
  // An attempt can coincide with an unrelated timer.
  EXPECT_TRUE(eventually([&] {
    if (!connect_briefly()) return false;
    const auto before = support::read_schedstat(supervised_.pid()).cpu_time;
    // Delay: passes the time at which the client would have been stored.
    std::this_thread::sleep_for(3 * supervisor::kStoreDelay);
    return before.count() > 0 && support::read_schedstat(supervised_.pid()).cpu_time == before;
  }));
}

TEST_F(YoungClients, IdleSupervisorWakesUpToStoreClient) {
  // The supervisor's other timers are at least five seconds apart.
  const support::Stopwatch stopwatch({supervised_.pid()});
  for (int i = 0; i < 5; ++i) {
    young_.emplace_back(supervised_.socket());
    ASSERT_TRUE(wait_for_store_size(2 + young_.size()));
  }
  EXPECT_LT(stopwatch.elapsed(), std::chrono::seconds(10));
}

TEST_F(YoungClients, SurviveDaemonCrashUpdatesAndFailedHotSwap) {
  const std::pair<Op, std::uint64_t> requests[] = {
      {Op::kRaise, SIGKILL}, {Op::kUpdate, 0}, {Op::kUpdate, 1}, {Op::kSwap, 0}};
  for (const auto& [op, value] : requests) {
    const pid_t daemon = supervised_.daemon();
    connect_while_queue_is_full();
    old_.send(op, value);
    wait_until_blocked(daemon);
    expect_young_clients_connected();
    ASSERT_TRUE(wait_for_store_size(2 + young_.size()));
  }
  EXPECT_EQ(systemd_.collisions + systemd_.unknown_removals, 0U);
}

TEST_F(YoungClients, SurviveRestartOfUnitWhileQueueIsFull) {
  const pid_t daemon = supervised_.daemon();
  connect_while_queue_is_full();
  supervised_.signal(SIGTERM);
  wait_until_blocked(daemon);
  restart_unit_after_exit();
  expect_young_clients_connected();
  EXPECT_EQ(disconnects(), "");
}

TEST_F(YoungClients, SurviveRestartOfUnitWhoseDaemonCannotStart) {
  supervised_.fail_with(1);
  connect_while_queue_is_full();
  old_.send(Op::kRaise, SIGKILL);
  ASSERT_TRUE(eventually([&] { return supervised_.starts() >= 2; }));
  supervised_.signal(SIGTERM);
  restart_unit_after_exit();
  expect_young_clients_connected();
}

TEST_F(YoungClients, FinalStopDoesNotWaitForSystemd) {
  connect_while_queue_is_full();
  const support::Stopwatch stopwatch({supervised_.pid()});
  ASSERT_TRUE(process::request_stop(supervised_.pid()));
  EXPECT_EQ(supervised_.wait(), 0);
  EXPECT_LT(stopwatch.elapsed(), std::chrono::seconds(9));
}

// Regression test: descriptors that were still queued entered the store and were never removed.
TEST_F(YoungClients, Bug_HotSwapLeavesNoQueuedClientInStore) {
  const pid_t daemon = supervised_.daemon();
  connect_while_queue_is_full();
  // Delay: lets these clients move to the supervisor's queue, unlike the next ones.
  std::this_thread::sleep_for(supervisor::kStoreDelay);
  connect_while_queue_is_full();
  old_.send(Op::kSwap, 1);
  wait_until_blocked(daemon);
  ASSERT_TRUE(eventually([&] { return count_notifications("WATCHDOG_USEC=0") == 1; }));
  ASSERT_EQ(systemd_.store.size(), 0U);
  for (const Client& client : young_) ASSERT_TRUE(client.closed());
}

using HungSystemd = YoungClients;

TEST_F(HungSystemd, SupervisorExitsAndRecordsLostClients) {
  connect_while_queue_is_full();
  supervised_.signal(SIGTERM);
  ASSERT_TRUE(supervised_.wait());
  EXPECT_THAT(disconnects(), testing::HasSubstr("systemd was not responding"));
  restart_unit_after_exit();
  EXPECT_TRUE(young_.back().closed());
  EXPECT_EQ(old_.call(Op::kPing, 2), 2U);
}

// systemd would miss WATCHDOG_USEC=0, and later kill the stock daemon.
TEST_F(HungSystemd, HotSwapIsCancelled) {
  connect_while_queue_is_full();
  old_.send(Op::kSwap, 1);
  ASSERT_TRUE(supervised_.wait_for_log("hot swap cancelled because systemd is not responding"));
  expect_young_clients_connected();
  ASSERT_TRUE(wait_for_store_size(2 + young_.size()));
  EXPECT_EQ(systemd_.collisions + systemd_.unknown_removals, 0U);
}

// C xenstored does not use the descriptor store, and a client would not see its connection close
// while systemd holds a copy of the socket. The supervisor used to send only as many removals as
// fitted into systemd's queue.
TEST_F(SupervisorUnderSystemd, Bug_HotSwapEmptiesStoreWhenSystemdIsBusy) {
  Supervised supervised(launch());
  std::vector<std::unique_ptr<Client>> clients;
  for (int i = 0; i < 50; ++i) {
    clients.push_back(std::make_unique<Client>(supervised.socket()));
    ASSERT_EQ(clients.back()->call(Op::kPing, 1), 1U);
  }
  ASSERT_TRUE(wait_for_store_size(51));
  const pid_t daemon = supervised.daemon();
  clients.front()->send(Op::kSwap, 1);
  ASSERT_TRUE(eventually([&] { return support::process_state(daemon) == 'X'; }));
  support::wait_until_asleep(supervised.pid());  // systemd's queue is full.
  ASSERT_TRUE(wait_for_store_size(0));
  ASSERT_TRUE(eventually([&] { return count_notifications("WATCHDOG_USEC=0") == 1; }));
  EXPECT_EQ(systemd_.unknown_removals, 0U);
  for (const auto& client : clients) ASSERT_TRUE(client->closed());
  EXPECT_FALSE(supervised.wait(milliseconds(0)));  // The process is now running the new program.
}

TEST_F(SupervisorUnderSystemd, FailedHotSwapRepopulatesStore) {
  Supervised supervised(launch());
  Client client(supervised.socket());
  ASSERT_EQ(client.call(Op::kPing, 1), 1U);
  ASSERT_TRUE(wait_for_store_size(2));
  Client other(supervised.socket());
  other.send(Op::kSwap, 0);
  ASSERT_TRUE(eventually([&] { return supervised.starts() == 2; }));
  EXPECT_EQ(client.call(Op::kPing, 2), 2U);
  EXPECT_EQ(client.call(Op::kInherited), 3U);
  EXPECT_TRUE(wait_for_store_size(3));
}

// The supervisor disables systemd's watchdog before a hot swap, and used to leave it disabled if
// the swap failed.
TEST_F(SupervisorUnderSystemd, Bug_FailedHotSwapReenablesWatchdog) {
  Supervised supervised(launch({{"WATCHDOG_USEC", "60000000"}}));
  Client client(supervised.socket());
  ASSERT_EQ(client.call(Op::kPing, 1), 1U);
  client.send(Op::kSwap, 0);
  ASSERT_TRUE(eventually([&] { return count_notifications("WATCHDOG_USEC=60000000") == 1; }));
  const auto find_notification = [&](const std::string& state) {
    return std::find(systemd_.states.begin(), systemd_.states.end(), state);
  };
  EXPECT_LT(find_notification("WATCHDOG_USEC=0"), find_notification("WATCHDOG_USEC=60000000"));
  EXPECT_EQ(count_notifications("WATCHDOG_USEC=0"), 1);
}

TEST_F(SupervisorUnderSystemd, SendsWatchdogHeartbeatsAndMonitorsDaemon) {
  Supervised supervised(launch({{"WATCHDOG_USEC", "2000000"}}));
  Client client(supervised.socket());
  ASSERT_EQ(client.call(Op::kPing, 1), 1U);
  EXPECT_TRUE(eventually([&] { return count_notifications("WATCHDOG=1") >= 3; }));
  ASSERT_TRUE(client.call(Op::kStopHeartbeats));
  ASSERT_TRUE(eventually([&] { return supervised.starts() == 2; }));
  const auto before = count_notifications("WATCHDOG=1");
  EXPECT_TRUE(eventually([&] { return count_notifications("WATCHDOG=1") > before; }));
}

std::vector<std::string> environment(std::optional<std::uint64_t> pid) {
  std::vector<std::string> variables;
  std::ifstream stream("/proc/" + std::to_string(pid.value_or(0)) + "/environ");
  for (std::string variable; std::getline(stream, variable, '\0');) variables.push_back(variable);
  return variables;
}

TEST_F(SupervisorUnderSystemd, HidesSystemdVariablesFromDaemon) {
  Supervised supervised(launch({{"WATCHDOG_USEC", "60000000"}}));
  Client client(supervised.socket());
  const auto pid = client.call(Op::kPid);
  ASSERT_TRUE(pid);
  ASSERT_TRUE(wait_for_store_size(2));
  const auto first = environment(pid);
  supervised.restart(launch({{"WATCHDOG_USEC", "60000000"}}));
  const auto second = environment(client.call(Op::kPid));
  for (const auto& variables : {first, second}) {
    ASSERT_THAT(variables, Contains(StartsWith("VXENSTORED_ROLE=daemon:")));
    EXPECT_THAT(variables, Not(Contains(StartsWith("NOTIFY_SOCKET="))));
    EXPECT_THAT(variables, Not(Contains(StartsWith("LISTEN_"))));
    EXPECT_THAT(variables, Not(Contains(StartsWith("WATCHDOG_"))));
  }
}

TEST_F(SupervisorUnderSystemd, DaemonNoticesSupervisorExit) {
  Supervised supervised(launch());
  Client client(supervised.socket());
  ASSERT_EQ(client.call(Op::kSupervisorExits), 0U);
  supervised.signal(SIGKILL);
  ASSERT_TRUE(supervised.wait());
  EXPECT_TRUE(eventually([&] { return client.call(Op::kSupervisorExits) == 1U; }));
  EXPECT_EQ(client.call(Op::kSupervisorPid), static_cast<std::uint64_t>(supervised.pid()));
}

// Regression test: every Type=notify unit was treated as vxenstored.service. The distributions'
// unit has neither Restart= nor a descriptor store.
TEST_F(SupervisorUnderSystemd, Bug_UnderAnotherUnitNoDescriptorIsStored) {
  Supervised supervised(launch({{"VXENSTORED_MANAGED", ""}}));
  Client client(supervised.socket());
  ASSERT_EQ(client.call(Op::kPing, 1), 1U);
  ASSERT_TRUE(eventually([&] { return count_notifications("READY=1") == 1; }));
  // systemd would log a message for each descriptor that it cannot store.
  (void)systemd_.read();
  EXPECT_TRUE(systemd_.store.empty());
}

}  // namespace
}  // namespace vxs::supervisor_test
