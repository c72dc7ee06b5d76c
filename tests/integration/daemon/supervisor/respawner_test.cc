// Tests for supervisor crashes without a service manager, where the daemon starts a new supervisor.
#include <gtest/gtest.h>
#include <signal.h>

#include <cstdlib>
#include <memory>

#include "tests/support/helper_path.hh"
#include "tests/support/supervisor/supervised.hh"

namespace vxs::supervisor_test {
namespace {

TEST(SupervisorCrash, DaemonRespawnsSupervisorWithAllDescriptors) {
  Supervised supervised;
  Client client(supervised.socket());
  Client idle(supervised.socket());
  ASSERT_TRUE(client.call(Op::kKeep, 42));
  ASSERT_EQ(idle.call(Op::kPing, 1), 1U);
  const auto daemon = client.call(Op::kPid);
  supervised.signal(SIGKILL);
  ASSERT_TRUE(supervised.wait());
  std::optional<std::uint64_t> new_supervisor;
  const auto wait_for_new_supervisor = [&](std::uint64_t old_pid) {
    return eventually([&] {
      new_supervisor = client.call(Op::kSupervisorPid);
      return new_supervisor && *new_supervisor != old_pid;
    });
  };
  ASSERT_TRUE(wait_for_new_supervisor(static_cast<std::uint64_t>(supervised.pid())))
      << supervised.output();
  EXPECT_EQ(client.call(Op::kPid), daemon);
  // The new supervisor accepts clients, holds the descriptors and restarts the daemon.
  Client late_client(supervised.socket());
  ASSERT_EQ(late_client.call(Op::kPing, 2), 2U);
  late_client.send(Op::kRaise, SIGKILL);
  EXPECT_EQ(client.call(Op::kExtra), 42U);
  EXPECT_EQ(idle.call(Op::kPing, 3), 3U);
  EXPECT_EQ(late_client.call(Op::kPing, 4), 4U);
  EXPECT_EQ(late_client.call(Op::kInherited), 5U);
  // The daemon also survives crashes of the new supervisor and of each later one.
  for (std::uint64_t round = 0; round < 10; ++round) {
    const auto before = *new_supervisor;
    ::kill(static_cast<pid_t>(before), SIGKILL);
    ASSERT_TRUE(wait_for_new_supervisor(before)) << supervised.output();
    Client new_client(supervised.socket());
    ASSERT_EQ(new_client.call(Op::kPing, round), round);
    EXPECT_EQ(idle.call(Op::kPing, round), round);
  }
}

TEST(SupervisorCrash, ClientsSurviveEachCrashPointWhileServing) {
  auto points = supervisor_crash_points(true);
  points.insert(points.end(), {"supervisor-keep-read", "supervisor-kept"});
  for (const auto& point : points) {
    SCOPED_TRACE(point);
    Supervised supervised;
    Client client(supervised.socket());
    Client trigger(supervised.socket());
    ASSERT_TRUE(client.call(Op::kKeep, 5));
    ASSERT_EQ(trigger.call(Op::kPing, 1), 1U);
    ASSERT_TRUE(supervised.arm_crash_point(point));
    std::optional<Client> new_client;
    if (point.starts_with("supervisor-accept")) {
      new_client.emplace(supervised.socket());
    } else if (point == "supervisor-released") {
      trigger.send(Op::kHangUp);
    } else {
      trigger.send(Op::kKeep, 6);
    }
    const auto status = supervised.wait();
    ASSERT_TRUE(status && WIFSIGNALED(*status) && WTERMSIG(*status) == SIGTRAP);
    ASSERT_TRUE(eventually([&] {
      const auto current_pid = client.call(Op::kSupervisorPid);
      return current_pid && *current_pid != static_cast<std::uint64_t>(supervised.pid());
    })) << supervised.output();
    Client late_client(supervised.socket());
    ASSERT_EQ(late_client.call(Op::kPing, 2), 2U);
    late_client.send(Op::kRaise, SIGKILL);
    EXPECT_EQ(client.call(Op::kExtra), point.starts_with("supervisor-ke") ? 6U : 5U);
    EXPECT_EQ(late_client.call(Op::kPing, 3), 3U);
  }
}

// Regression test: arguments that did not fit in a message were dropped, and the next daemon was
// started without them.
TEST(SupervisorCrash, Bug_PreservesArgumentLongerThanOneMessage) {
  LaunchOptions launch;
  const support::TempDir dir;
  const std::string socket = dir.path() + "/socket";
  launch.command = {support::helper_path("fake_daemon"), socket, std::string(5000, 'w')};
  Supervised supervised(launch);
  Client client(socket);
  const auto args_size = client.call(Op::kArgsSize);
  ASSERT_TRUE(args_size && *args_size > 5000);
  supervised.signal(SIGKILL);
  ASSERT_TRUE(supervised.wait());
  ASSERT_TRUE(eventually([&] {
    const auto current_pid = client.call(Op::kSupervisorPid);
    return current_pid && *current_pid != static_cast<std::uint64_t>(supervised.pid());
  })) << supervised.output();
  Client other(socket);
  ASSERT_EQ(other.call(Op::kPing, 1), 1U);
  other.send(Op::kRaise, SIGKILL);
  EXPECT_EQ(client.call(Op::kArgsSize), args_size);
}

TEST(SupervisorCrash, CleanDaemonShutdownStopsRespawnedSupervisor) {
  Supervised supervised;
  Client client(supervised.socket());
  const auto daemon = client.call(Op::kPid);
  ASSERT_TRUE(daemon);
  supervised.signal(SIGKILL);
  ASSERT_TRUE(supervised.wait());
  std::uint64_t new_supervisor = 0;
  ASSERT_TRUE(eventually([&] {
    new_supervisor = client.call(Op::kSupervisorPid).value_or(0);
    return new_supervisor != 0 && new_supervisor != static_cast<std::uint64_t>(supervised.pid());
  }));
  ::kill(static_cast<pid_t>(*daemon), SIGTERM);
  EXPECT_TRUE(client.closed());
  EXPECT_TRUE(eventually([&] { return count_open_fds(static_cast<pid_t>(new_supervisor)) == 0; }));
  EXPECT_EQ(supervised.starts(), 1U);
}

}  // namespace
}  // namespace vxs::supervisor_test
