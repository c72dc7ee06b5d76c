// Tests for how the supervisor handles a daemon that crashes, hangs, fails to start or shuts down.
//
// IDs such as H5 in test names refer to docs/internals/conformance.md.
#include <gtest/gtest.h>
#include <signal.h>
#include <sys/ptrace.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <memory>
#include <thread>

#include "daemon/process/crash_record.hh"
#include "daemon/supervisor/protocol/message.hh"
#include "tests/support/helper_path.hh"
#include "tests/support/processes.hh"
#include "tests/support/supervisor/supervised.hh"

namespace vxs::supervisor_test {
namespace {

bool exited_with(std::optional<int> status, int code) {
  return status && WIFEXITED(*status) && WEXITSTATUS(*status) == code;
}

process::CrashRecord crashes_of(const Supervised& supervised) {
  return process::read_crash_record(process::crash_record_path(supervised.socket())).value();
}

TEST(Supervisor, KeepsConnectionsWhenDaemonIsKilled) {
  Supervised supervised;
  Client before(supervised.socket());
  Client idle(supervised.socket());
  const auto first = before.call(Op::kPid);
  ASSERT_TRUE(first);
  ASSERT_EQ(idle.call(Op::kPing, 1), 1U);
  ::kill(static_cast<pid_t>(*first), SIGKILL);
  const auto second = before.call(Op::kPid);
  ASSERT_TRUE(second);
  EXPECT_NE(*first, *second);
  EXPECT_EQ(idle.call(Op::kPing, 7), 7U);
  EXPECT_EQ(idle.call(Op::kStarts), 2U);
  EXPECT_EQ(idle.call(Op::kInherited), 3U);
  EXPECT_EQ(idle.call(Op::kPreviousStatus), static_cast<std::uint64_t>(SIGKILL));
}

TEST(Supervisor, PidIsReportedByDaemonAndPeerCredentials) {
  Supervised supervised;
  Client client(supervised.socket());
  EXPECT_EQ(client.call(Op::kSupervisorPid), static_cast<std::uint64_t>(supervised.pid()));
  client.send(Op::kRaise, SIGSEGV);
  EXPECT_EQ(client.call(Op::kSupervisorPid), static_cast<std::uint64_t>(supervised.pid()));
  // SO_PEERCRED must also report the supervisor, because a second instance uses it to identify the
  // owner of the socket.
  Client second(supervised.socket());
  ucred peer{};
  socklen_t size = sizeof(peer);
  ASSERT_EQ(::getsockopt(second.fd(), SOL_SOCKET, SO_PEERCRED, &peer, &size), 0);
  EXPECT_EQ(peer.pid, supervised.pid());
}

TEST(Supervisor, ServesClientsThatConnectedWhileDaemonWasDown) {
  Supervised supervised({.options = {"--backoff-max", "50"}});
  Client before(supervised.socket());
  ASSERT_EQ(before.call(Op::kPing, 1), 1U);
  supervised.fail_with(3);
  before.send(Op::kRaise, SIGKILL);
  ASSERT_TRUE(eventually([&] { return supervised.starts() >= 3; }));
  std::vector<std::unique_ptr<Client>> pending;
  for (int i = 0; i < 20; ++i) {
    pending.push_back(std::make_unique<Client>(supervised.socket()));
    ASSERT_TRUE(pending.back()->send(Op::kPing, 0));
  }
  // The supervisor has already accepted the clients, although no daemon is running.
  EXPECT_TRUE(eventually([&] { return count_open_fds(supervised.pid()) > 20; }));
  supervised.fail_with(std::nullopt);
  for (auto& client : pending) EXPECT_EQ(client->call(Op::kPing, 5), 5U);
  EXPECT_EQ(before.call(Op::kPing, 6), 6U);
}

TEST(Supervisor, ReleasesClosedConnection) {
  Supervised supervised;
  Client long_lived(supervised.socket());
  ASSERT_EQ(long_lived.call(Op::kPing, 1), 1U);
  const auto before = supervised.fds_when_idle();
  {
    Client client(supervised.socket());
    ASSERT_EQ(client.call(Op::kPing, 1), 1U);
    EXPECT_EQ(supervised.fds_when_idle(), before + 1);
  }
  EXPECT_TRUE(eventually([&] { return count_open_fds(supervised.pid()) == before; }));
  // If the daemon closes the connection, the supervisor's copy must not keep it open.
  Client dropped(supervised.socket());
  dropped.send(Op::kHangUp);
  EXPECT_TRUE(dropped.closed());
  EXPECT_TRUE(eventually([&] { return count_open_fds(supervised.pid()) == before; }));
}

TEST(Supervisor, KeepsDescriptorSentJustBeforeCrash) {
  Supervised supervised;
  Client client(supervised.socket());
  Client second(supervised.socket());
  ASSERT_EQ(second.call(Op::kPing, 1), 1U);
  const auto pid = client.call(Op::kPid);
  ASSERT_TRUE(pid);
  client.send(Op::kKeepAndCrash, 4711);
  ASSERT_TRUE(eventually([&] { return support::process_state(static_cast<pid_t>(*pid)) == 'T'; }));
  // The daemon crashes without reading the ACCEPTED message for this client. The supervisor's
  // socket then reports an error before it delivers the daemon's last messages.
  Client unread(supervised.socket());
  support::wait_until_asleep(supervised.pid());
  ::kill(static_cast<pid_t>(*pid), SIGCONT);
  ASSERT_TRUE(eventually([&] { return count_open_fds(static_cast<pid_t>(*pid)) == 0; }));
  supervised.signal(SIGCONT);
  EXPECT_EQ(second.call(Op::kExtra), 4711U);
  EXPECT_EQ(unread.call(Op::kStarts), 2U);
}

TEST(Supervisor, ReplacesAndReleasesDescriptorsByName) {
  Supervised supervised;
  Client client(supervised.socket());
  ASSERT_EQ(client.call(Op::kPing, 1), 1U);
  const auto baseline_fds = supervised.fds_when_idle();
  // The daemon replies as soon as it has sent the descriptor, possibly before the supervisor has
  // received it.
  ASSERT_TRUE(client.call(Op::kKeep, 1));
  EXPECT_TRUE(eventually([&] { return count_open_fds(supervised.pid()) == baseline_fds + 1; }));
  ASSERT_TRUE(client.call(Op::kKeep, 2));
  client.send(Op::kRaise, SIGKILL);
  EXPECT_EQ(client.call(Op::kExtra), 2U);
  EXPECT_TRUE(eventually([&] { return count_open_fds(supervised.pid()) == baseline_fds + 1; }));
  ASSERT_TRUE(client.call(Op::kRelease));
  EXPECT_TRUE(eventually([&] { return count_open_fds(supervised.pid()) == baseline_fds; }));
  client.send(Op::kRaise, SIGKILL);
  EXPECT_EQ(client.call(Op::kExtra), 0U);
}

// Neither process blocks on the other. The socket holds about 270 messages, and the sender queues
// the rest.
TEST(Supervisor, DoesNotStallDaemonWhileSuspended) {
  Supervised supervised;
  Client client(supervised.socket());
  ASSERT_EQ(client.call(Op::kPing, 1), 1U);
  supervised.signal(SIGSTOP);
  for (std::uint64_t i = 1; i <= 1000; ++i) ASSERT_TRUE(client.call(Op::kKeep, i));
  supervised.signal(SIGCONT);
  ASSERT_TRUE(eventually([&] { return client.call(Op::kPending) == 0U; }));
  client.send(Op::kRaise, SIGKILL);
  EXPECT_EQ(client.call(Op::kExtra), 1000U);
}

TEST(Supervisor, IsNotStalledBySuspendedDaemon) {
  Supervised supervised;
  Client client(supervised.socket());
  const auto pid = client.call(Op::kPid);
  ASSERT_TRUE(pid);
  ::kill(static_cast<pid_t>(*pid), SIGSTOP);
  std::vector<std::unique_ptr<Client>> pending;
  for (int i = 0; i < 1500; ++i) {  // More than the listen backlog.
    pending.push_back(std::make_unique<Client>(supervised.socket()));
    ASSERT_TRUE(pending.back()->send(Op::kPing));
  }
  EXPECT_TRUE(eventually([&] { return count_open_fds(supervised.pid()) > 1500; }));
  ::kill(static_cast<pid_t>(*pid), SIGCONT);
  for (auto& conn : pending) ASSERT_EQ(conn->call(Op::kPing, 4), 4U);
  // Sending all descriptors to a restarted daemon also exceeds the socket's capacity.
  client.send(Op::kRaise, SIGKILL);
  for (auto& conn : pending) ASSERT_EQ(conn->call(Op::kPing, 5), 5U);
  EXPECT_EQ(client.call(Op::kInherited), 1502U);
}

// --- Shutdown ----------------------------------------------------------------

TEST(Supervisor, ExitsWhenDaemonExitsCleanly) {
  Supervised supervised;
  Client client(supervised.socket());
  client.send(Op::kExit, 0);
  EXPECT_TRUE(exited_with(supervised.wait(), 0));
  EXPECT_TRUE(client.closed());
}

TEST(Supervisor, RestartsDaemonThatExitsWithError) {
  Supervised supervised;
  Client client(supervised.socket());
  client.send(Op::kExit, 3);
  EXPECT_EQ(client.call(Op::kPreviousStatus), 3U << 8);
}

TEST(Supervisor, ExitsWithStatusOfDaemonThatWasNeverReady) {
  support::TempDir dir;
  std::ofstream(dir.path() + "/fail") << 9;
  Supervised failing({.env = {{"FAKE_FAIL", dir.path() + "/fail"}}});
  EXPECT_TRUE(exited_with(failing.wait(), 9)) << failing.output();
  EXPECT_EQ(failing.starts(), 1U);

  std::ofstream(dir.path() + "/fail") << -SIGKILL;
  Supervised crashing({.env = {{"FAKE_FAIL", dir.path() + "/fail"}}});
  EXPECT_TRUE(exited_with(crashing.wait(), 128 + SIGKILL)) << crashing.output();
}

TEST(Supervisor, ReportsMissingCommand) {
  Supervised missing({.command = {"no-such-program-anywhere"}});
  EXPECT_TRUE(exited_with(missing.wait(), 1));
  EXPECT_NE(missing.output().find("cannot run no-such-program-anywhere"), std::string::npos)
      << missing.output();
}

TEST(Supervisor, ForwardsSignals) {
  (void)::signal(SIGHUP, SIG_DFL);  // SIGHUP is ignored if the test runs under nohup.
  Supervised supervised;
  Client client(supervised.socket());
  ASSERT_EQ(client.call(Op::kSignals), 0U);
  std::uint64_t expected = 0;
  for (const int number : {SIGHUP, SIGUSR1, SIGUSR2}) {
    supervised.signal(number);
    ++expected;
    EXPECT_TRUE(eventually([&] { return client.call(Op::kSignals) == expected; })) << number;
  }
  supervised.signal(SIGTERM);
  EXPECT_TRUE(exited_with(supervised.wait(), 0));
  EXPECT_EQ(supervised.starts(), 1U);
}

// After a SIGTERM between restarts, the supervisor starts the daemon once more, because the daemon
// may be able to save the guests' in-flight data.
TEST(Supervisor, Bug_SigtermDuringBackoffStartsDaemonForCleanShutdown) {
  Supervised supervised({.options = {"--backoff-max", "60000"}});
  Client client(supervised.socket());
  ASSERT_EQ(client.call(Op::kPing, 1), 1U);
  supervised.fail_with(1);
  client.send(Op::kRaise, SIGKILL);
  // After the eighth failure, the restart delay exceeds half a second.
  ASSERT_TRUE(supervised.stop_between_starts(8));
  const auto starts = supervised.starts();
  supervised.fail_with(std::nullopt);
  supervised.signal(SIGTERM);
  supervised.signal(SIGCONT);
  EXPECT_TRUE(exited_with(supervised.wait(), 0)) << supervised.output();
  EXPECT_EQ(supervised.starts(), starts + 1);
}

TEST(Supervisor, SigtermExitsWithStatusOfDaemonThatCannotStart) {
  Supervised supervised({.options = {"--backoff-max", "60000"}});
  Client client(supervised.socket());
  ASSERT_EQ(client.call(Op::kPing, 1), 1U);
  supervised.fail_with(1);
  client.send(Op::kRaise, SIGKILL);
  ASSERT_TRUE(eventually([&] { return supervised.starts() >= 8 && supervised.daemon() == 0; }));
  supervised.signal(SIGTERM);
  EXPECT_TRUE(exited_with(supervised.wait(), 1)) << supervised.output();
}

// SIGTERM would kill a daemon that is not ready yet, and lose the guest state that the previous
// daemon saved.
TEST(Supervisor, Bug_DefersShutdownUntilReadyOrSecondSigterm) {
  for (const bool second_sigterm : {false, true}) {
    Supervised supervised({.env = {{"FAKE_HELD", "1"}}});
    ASSERT_TRUE(eventually([&] { return supervised.starts() == 1; }));
    supervised.signal(SIGTERM);
    ASSERT_TRUE(supervised.wait_for_log("shutdown deferred until the daemon is ready"));
    EXPECT_FALSE(supervised.wait(milliseconds(400)));
    second_sigterm ? supervised.signal(SIGTERM) : supervised.unblock_daemon();
    // Use a shorter timeout, because a held daemon continues automatically after kDefaultTimeout.
    EXPECT_TRUE(exited_with(supervised.wait(kDefaultTimeout / 2), 0)) << supervised.output();
    EXPECT_EQ(supervised.starts(), 1U);
  }
}

// Regression test: this counted as a failed first start, which ended the service.
TEST(Supervisor, Bug_RestartsFirstDaemonAfterPlainKill) {
  const Supervised supervised({.env = {{"FAKE_HELD", "1"}}});
  ASSERT_TRUE(eventually([&] { return supervised.starts() == 1; }));
  ASSERT_EQ(::kill(supervised.daemon(), SIGTERM), 0);
  EXPECT_TRUE(eventually([&] { return supervised.starts() == 2; })) << supervised.output();
}

// Regression test: the daemon exited for the hot swap instead of shutting down, and the supervisor
// then started neither the new program nor another daemon.
TEST(Supervisor, Bug_SigtermDuringHotSwapRestartsDaemonForCleanShutdown) {
  Supervised supervised;
  Client client(supervised.socket());
  ASSERT_EQ(client.call(Op::kPing, 1), 1U);
  client.send(Op::kSwap, 3);
  const std::string staged_file = supervised.dir() + "/starts.prepared";
  const pid_t daemon = supervised.daemon();
  ASSERT_TRUE(eventually([&] { return support::process_state(daemon) == 'T'; }));
  ASSERT_TRUE(std::filesystem::exists(staged_file));
  supervised.signal(SIGTERM);
  support::wait_until_asleep(supervised.pid());
  ::kill(daemon, SIGCONT);
  EXPECT_TRUE(exited_with(supervised.wait(), 0)) << supervised.output();
  EXPECT_EQ(supervised.starts(), 2U);
  EXPECT_FALSE(std::filesystem::exists(staged_file));
}

// Only a daemon can save the guests' state so that it outlives the supervisor.
TEST(Supervisor, RestartsDaemonKilledDuringShutdown) {
  Supervised supervised;
  Client client(supervised.socket());
  const auto pid = client.call(Op::kPid);
  ASSERT_TRUE(pid);
  support::stop_process(static_cast<pid_t>(*pid));
  supervised.signal(SIGTERM);
  support::wait_until_asleep(supervised.pid());
  ::kill(static_cast<pid_t>(*pid), SIGKILL);
  EXPECT_TRUE(exited_with(supervised.wait(), 0)) << supervised.output();
  EXPECT_EQ(supervised.starts(), 2U);
}

TEST(Supervisor, ExitsIfDaemonKeepsCrashingDuringShutdown) {
  Supervised supervised;
  Client client(supervised.socket());
  const auto pid = client.call(Op::kPid);
  ASSERT_TRUE(pid);
  support::stop_process(static_cast<pid_t>(*pid));
  supervised.signal(SIGTERM);
  support::wait_until_asleep(supervised.pid());
  supervised.fail_with(-SIGKILL);
  ::kill(static_cast<pid_t>(*pid), SIGKILL);
  EXPECT_TRUE(exited_with(supervised.wait(), 128 + SIGKILL)) << supervised.output();
  EXPECT_EQ(supervised.starts(), 4U);
}

// Regression test: SIGTERM killed the restarted daemon before it had installed a handler.
TEST(Supervisor, Bug_DefersShutdownUntilRestartedDaemonIsReady) {
  Supervised supervised({.env = {{"FAKE_HELD", "2"}}});
  Client client(supervised.socket());
  ASSERT_EQ(client.call(Op::kPing, 1), 1U);
  client.send(Op::kRaise, SIGKILL);
  ASSERT_TRUE(eventually([&] { return supervised.starts() == 2; }));
  supervised.signal(SIGTERM);
  EXPECT_FALSE(supervised.wait(milliseconds(200)));
  supervised.unblock_daemon();
  EXPECT_TRUE(exited_with(supervised.wait(), 0));
  EXPECT_EQ(supervised.starts(), 2U);
}

TEST(Supervisor, Bug_DefersShutdownUntilLiveUpdateCompletes) {
  Supervised supervised({.env = {{"FAKE_HELD", "2"}}});
  Client client(supervised.socket());
  ASSERT_EQ(client.call(Op::kPing, 1), 1U);
  client.send(Op::kUpdate, 1);
  ASSERT_TRUE(eventually([&] { return supervised.starts() == 2; }));
  supervised.signal(SIGTERM);
  EXPECT_FALSE(supervised.wait(milliseconds(200)));
  supervised.unblock_daemon();
  EXPECT_TRUE(exited_with(supervised.wait(), 0));
  EXPECT_NE(supervised.output().find("took over"), std::string::npos) << supervised.output();
}

// The fake daemon does not declare that both binaries use the same formats, so the old binary might
// not be able to read the state and there is no rollback.
TEST(Supervisor, H5_RestartsNewBinaryAfterTakeoverIfFormatsDiffer) {
  Supervised supervised({.env = {{"FAKE_CRASH_AFTER_TAKEOVER", "1"}}});
  Client client(supervised.socket());
  ASSERT_EQ(client.call(Op::kPing, 1), 1U);
  client.send(Op::kUpdate, 1);
  ASSERT_TRUE(eventually([&] { return supervised.starts() == 3; }));
  EXPECT_EQ(client.call(Op::kPreviousStatus), static_cast<std::uint64_t>(SIGKILL));
  EXPECT_EQ(supervised.output().find("live update failed"), std::string::npos);
}

TEST(Supervisor, DefersSighupUntilDaemonIsReady) {
  Supervised supervised({.env = {{"FAKE_HELD", "1"}}});
  ASSERT_TRUE(eventually([&] { return supervised.starts() == 1; }));
  supervised.signal(SIGHUP);
  EXPECT_FALSE(supervised.wait(milliseconds(300)));
  supervised.unblock_daemon();
  Client client(supervised.socket());
  EXPECT_EQ(client.call(Op::kStarts), 1U);
  // The supervisor must deliver the signal once the daemon is ready. The daemon may have read the
  // configuration file before the file changed, in which case it still needs to reload.
  EXPECT_TRUE(eventually([&] { return client.call(Op::kSignals) == 1U; }));
}

// If the daemon kept inheriting the saved configuration, it would never read an administrator's fix
// to the configuration file.
TEST(Supervisor, SighupDropsSavedConfigurationIfDaemonCannotStart) {
  Supervised supervised({.options = {"--backoff-max", "60000"}});
  Client client(supervised.socket());
  ASSERT_TRUE(client.call(Op::kConfigure));
  client.send(Op::kRaise, SIGKILL);
  const auto fds_with_config = client.call(Op::kInherited);
  ASSERT_TRUE(fds_with_config);
  supervised.fail_with(1);
  client.send(Op::kRaise, SIGKILL);
  ASSERT_TRUE(eventually([&] { return supervised.starts() >= 6; }));
  supervised.signal(SIGHUP);
  // A daemon that is starting right now may still inherit the configuration, so wait for two more
  // starts.
  const auto before = supervised.starts();
  ASSERT_TRUE(eventually([&] { return supervised.starts() >= before + 2; }));
  supervised.fail_with(std::nullopt);
  EXPECT_EQ(client.call(Op::kInherited), *fds_with_config - 1);
}

// --- Restarts ----------------------------------------------------------------

TEST(Supervisor, BacksOffExponentiallyBetweenFailedStarts) {
  Supervised supervised({.options = {"--backoff-max", "400"}});
  Client client(supervised.socket());
  ASSERT_EQ(client.call(Op::kPing, 1), 1U);
  supervised.fail_with(1);
  const auto begin = std::chrono::steady_clock::now();
  client.send(Op::kRaise, SIGKILL);
  // Starts occur at 0, 10, 30, 70, 150, 310 and 630 ms and then every 400 ms, or later on a busy
  // machine.
  ASSERT_TRUE(eventually([&] { return supervised.starts() >= 11; }, milliseconds(20'000)));
  EXPECT_GE(std::chrono::steady_clock::now() - begin, milliseconds(1830));
  supervised.fail_with(std::nullopt);
  EXPECT_EQ(client.call(Op::kPing, 2), 2U);
}

TEST(Supervisor, RestartsOriginalBinaryAfterFileIsReplaced) {
  support::TempDir dir;
  const std::string copy = dir.path() + "/fake";
  std::filesystem::copy_file(support::helper_path("fake_daemon"), copy);
  Supervised supervised({.command = {copy, dir.path() + "/socket"}});
  Client client(dir.path() + "/socket");
  ASSERT_EQ(client.call(Op::kStarts), 1U);
  // Replace the file by renaming a new one over it, as a package upgrade does.
  std::ofstream(copy + ".new") << "#!/bin/sh\nexit 0\n";
  std::filesystem::permissions(copy + ".new", std::filesystem::perms::owner_all);
  std::filesystem::rename(copy + ".new", copy);
  client.send(Op::kRaise, SIGKILL);
  EXPECT_EQ(client.call(Op::kStarts), 2U);
}

TEST(Supervisor, KillsDaemonThatStopsSendingHeartbeats) {
  Supervised supervised({.options = {"--watchdog", "1500"}});
  Client client(supervised.socket());
  ASSERT_EQ(client.call(Op::kPing, 1), 1U);
  // Delay: exceeds the watchdog timeout.
  std::this_thread::sleep_for(milliseconds(2500));
  ASSERT_EQ(client.call(Op::kStarts), 1U);  // Heartbeats have kept the watchdog from firing.
  ASSERT_TRUE(client.call(Op::kStopHeartbeats));
  ASSERT_TRUE(eventually([&] { return supervised.starts() == 2; }));
  const auto status = client.call(Op::kPreviousStatus);
  ASSERT_TRUE(status);
  EXPECT_EQ(WTERMSIG(static_cast<int>(*status)), SIGABRT);
}

TEST(Supervisor, WatchdogIsEnabledByDefault) {
  {
    Supervised supervised;
    EXPECT_EQ(Client(supervised.socket()).call(Op::kMaxIdleTime), 10'000U);
  }
  Supervised disabled({.options = {"--watchdog", "0"}});
  EXPECT_EQ(Client(disabled.socket()).call(Op::kMaxIdleTime), 3'600'000U);
}

// As when dom0 is paused or the service's cgroup is frozen.
TEST(Supervisor, WatchdogToleratesPauseOfBothProcesses) {
  Supervised supervised({.options = {"--watchdog", "2400"}});
  Client client(supervised.socket());
  const auto pid = client.call(Op::kPid);
  ASSERT_TRUE(pid);
  ::kill(static_cast<pid_t>(*pid), SIGSTOP);
  // The supervisor has read the last heartbeat once it has accepted a later client.
  const auto descriptors = supervised.fds_when_idle();
  const Client barrier(supervised.socket());
  ASSERT_TRUE(eventually([&] { return count_open_fds(supervised.pid()) > descriptors; }));
  supervised.signal(SIGSTOP);
  // Delay: exceeds the watchdog timeout.
  std::this_thread::sleep_for(milliseconds(2500));
  supervised.signal(SIGCONT);
  const Client second_barrier(supervised.socket());
  ASSERT_TRUE(eventually([&] { return count_open_fds(supervised.pid()) > descriptors + 1; }));
  ::kill(static_cast<pid_t>(*pid), SIGCONT);
  EXPECT_EQ(client.call(Op::kStarts), 1U);
}

TEST(Supervisor, WatchdogWaitsForDebugger) {
  Supervised supervised({.options = {"--watchdog", "1500"}});
  Client client(supervised.socket());
  const auto pid = static_cast<pid_t>(client.call(Op::kPid).value());
  ASSERT_EQ(::ptrace(PTRACE_SEIZE, pid, nullptr, nullptr), 0);
  ASSERT_EQ(::ptrace(PTRACE_INTERRUPT, pid, nullptr, nullptr), 0);
  ASSERT_EQ(::waitpid(pid, nullptr, __WALL), pid);
  // Delay: exceeds the watchdog timeout.
  std::this_thread::sleep_for(milliseconds(2000));
  ASSERT_EQ(::ptrace(PTRACE_DETACH, pid, nullptr, nullptr), 0);
  EXPECT_EQ(client.call(Op::kStarts), 1U);
}

// A tracer holds the killed daemon at the start of its exit, as an uninterruptible wait would.
TEST(Supervisor, ReplacesDaemonThatCannotExit) {
  Supervised supervised({.options = {"--watchdog", "1500"}});
  Client client(supervised.socket());
  const auto pid = static_cast<pid_t>(client.call(Op::kPid).value());
  ASSERT_EQ(::ptrace(PTRACE_SEIZE, pid, nullptr, PTRACE_O_TRACEEXIT), 0);
  ::kill(pid, SIGKILL);
  ASSERT_EQ(::waitpid(pid, nullptr, __WALL), pid);
  EXPECT_EQ(client.call(Op::kStarts), 2U);
  EXPECT_EQ(crashes_of(supervised).total_crashes, 1U);
  EXPECT_EQ(::ptrace(PTRACE_DETACH, pid, nullptr, nullptr), 0);
  EXPECT_TRUE(eventually([&] { return ::kill(pid, 0) != 0; })) << "the zombie was not reaped";
  EXPECT_EQ(client.call(Op::kStarts), 2U);
}

TEST(Supervisor, PlannedRestartsAreNotCrashesAndCannotSpin) {
  Supervised supervised;
  Client client(supervised.socket());
  ASSERT_EQ(client.call(Op::kPing, 1), 1U);
  for (std::uint64_t starts = 2; starts < 16; ++starts) {
    client.send(Op::kExit, supervisor::kPlannedRestartExitCode);
    ASSERT_EQ(client.call(Op::kStarts), starts);
  }
  EXPECT_EQ(crashes_of(supervised).total_crashes, 0U);
  EXPECT_EQ(supervised.output().find("unexpectedly"), std::string::npos) << supervised.output();
  // A daemon that only ever requests a restart is failing.
  supervised.fail_with(supervisor::kPlannedRestartExitCode);
  client.send(Op::kExit, supervisor::kPlannedRestartExitCode);
  EXPECT_TRUE(supervised.wait_for_log("restarting in 20 ms"));
  EXPECT_GT(crashes_of(supervised).total_crashes, 0U);
}

TEST(Supervisor, CountsKillOfBothProcessesButNotShutdown) {
  Supervised supervised;
  const auto restart_and_count = [&] {
    supervised.restart({});
    EXPECT_EQ(Client(supervised.socket()).call(Op::kStarts), 1U);
    return crashes_of(supervised).total_crashes;
  };
  ASSERT_EQ(Client(supervised.socket()).call(Op::kStarts), 1U);
  supervised.signal(SIGKILL);
  ASSERT_TRUE(supervised.wait());
  EXPECT_EQ(restart_and_count(), 1U);
  supervised.signal(SIGTERM);
  ASSERT_TRUE(supervised.wait());
  EXPECT_EQ(restart_and_count(), 1U);
}

TEST(Supervisor, CountsCrashOfNewBinaryButNotItsRefusal) {
  Supervised supervised;
  Client client(supervised.socket());
  client.send(Op::kUpdate, 0);
  ASSERT_EQ(client.call(Op::kStarts), 3U);
  EXPECT_EQ(crashes_of(supervised).total_crashes, 0U);
  supervised.fail_with(-SIGKILL);
  client.send(Op::kUpdate, 1);
  ASSERT_TRUE(eventually([&] { return supervised.starts() >= 4; }));
  supervised.fail_with(std::nullopt);
  ASSERT_EQ(client.call(Op::kPing, 1), 1U);
  // The fourth daemon is the new binary. Each later one follows a crash.
  EXPECT_EQ(crashes_of(supervised).total_crashes, client.call(Op::kStarts).value() - 4);
}

// Regression test: the watchdog killed the daemon during its final checkpoint, which lost the
// guests' in-flight data.
TEST(Supervisor, Bug_ExtendsWatchdogTimeoutDuringShutdown) {
  Supervised supervised({.options = {"--watchdog", "1500"}, .env = {{"FAKE_EXIT_DELAY", "2500"}}});
  Client client(supervised.socket());
  ASSERT_EQ(client.call(Op::kPing, 1), 1U);
  supervised.signal(SIGTERM);
  EXPECT_TRUE(exited_with(supervised.wait(), 0)) << supervised.output();
  EXPECT_EQ(supervised.starts(), 1U);
  EXPECT_EQ(supervised.output().find("the daemon is not responding"), std::string::npos)
      << supervised.output();
}

TEST(Supervisor, KillsDaemonThatIgnoresSigabrt) {
  Supervised supervised({.options = {"--watchdog", "1500"}});
  Client client(supervised.socket());
  const auto pid = client.call(Op::kPid);
  ASSERT_TRUE(pid);
  ::kill(static_cast<pid_t>(*pid), SIGSTOP);
  EXPECT_EQ(client.call(Op::kPreviousStatus), static_cast<std::uint64_t>(SIGKILL));
}

TEST(Supervisor, KillsRestartedDaemonAfterStartTimeout) {
  Supervised supervised({.options = {"--start-timeout", "3000"}});
  Client client(supervised.socket());
  const auto pid = client.call(Op::kPid);
  ASSERT_TRUE(pid);
  supervised.fail_with(-SIGSTOP);
  ::kill(static_cast<pid_t>(*pid), SIGKILL);
  ASSERT_TRUE(eventually([&] { return supervised.starts() >= 2; }));
  supervised.fail_with(std::nullopt);
  EXPECT_EQ(client.call(Op::kPing, 3), 3U);
}

// Regression test: if the supervisor was suspended for so long that the daemon abandoned its live
// update, the new binary was still started after the next daemon crash.
TEST(Supervisor, Bug_DiscardsNewBinaryOfAbandonedUpdate) {
  Supervised supervised;
  Client client(supervised.socket());
  ASSERT_EQ(client.call(Op::kExec, 60), 1U);
  ASSERT_TRUE(client.call(Op::kKeep, 1));
  client.send(Op::kRaise, SIGKILL);
  EXPECT_EQ(client.call(Op::kPreviousStatus), static_cast<std::uint64_t>(SIGKILL));
  EXPECT_EQ(client.call(Op::kStarts), 2U);
  EXPECT_EQ(supervised.output().find("live update"), std::string::npos) << supervised.output();
}

// After sending a handover plan, the daemon exits with status 0. That status normally prevents a
// restart.
TEST(Supervisor, Bug_RestartsDaemonIfHandoverPlanIsInvalid) {
  Supervised supervised;
  Client client(supervised.socket());
  Client other(supervised.socket());
  ASSERT_EQ(client.call(Op::kPing, 1), 1U);
  other.send(Op::kSwap, 2);
  ASSERT_TRUE(eventually([&] { return supervised.starts() == 2; }));
  EXPECT_EQ(client.call(Op::kPing, 2), 2U);
}

}  // namespace
}  // namespace vxs::supervisor_test
