// Tests for the supervisor's resource limits, which it propagates to the daemon and which bound the
// number of clients.
//
// IDs such as I5 in test names refer to docs/internals/conformance.md.
#include <gtest/gtest.h>
#include <signal.h>
#include <sys/resource.h>
#include <unistd.h>

#include <fstream>
#include <memory>
#include <thread>

#include "tests/support/processes.hh"
#include "tests/support/supervisor/supervised.hh"

namespace vxs::supervisor_test {
namespace {

std::string oom_file(pid_t pid) { return "/proc/" + std::to_string(pid) + "/oom_score_adj"; }

// launch-xenstore sets the OOM score after the daemon has started. It uses the pid in the pid file,
// so it sets the score of the supervisor, not of the daemon.
TEST(Supervisor_I5, PropagatesInitialAndChangedLimitsToDaemon) {
  Supervised supervised;
  Client client(supervised.socket());
  rlimit test_limit{};
  ::getrlimit(RLIMIT_NOFILE, &test_limit);
  EXPECT_EQ(client.call(Op::kSoftLimit), test_limit.rlim_max);
  std::uint64_t score = 0;
  std::ifstream(oom_file(supervised.pid())) >> score;
  ASSERT_EQ(client.call(Op::kOomScore), score);

  std::ofstream(oom_file(supervised.pid())) << score + 100;
  const rlimit queue{4096, 8192};
  ASSERT_EQ(::prlimit(supervised.pid(), RLIMIT_MSGQUEUE, &queue, nullptr), 0);
  EXPECT_TRUE(eventually([&] { return client.call(Op::kOomScore) == score + 100; }));
  EXPECT_TRUE(eventually([&] { return client.call(Op::kQueueLimit) == 4096; }));
  client.send(Op::kRaise, SIGKILL);
  EXPECT_EQ(client.call(Op::kOomScore), score + 100);
  EXPECT_EQ(client.call(Op::kQueueLimit), 4096U);
}

/// Samples the process state 20 times over one second, and returns how often the process was
/// sleeping. A spinning process never sleeps. Unlike CPU time, this does not depend on the load on
/// the machine.
int count_sleeping_samples(pid_t pid) {
  int asleep = 0;
  for (int i = 0; i < 20; ++i) {
    // Delay: the sampling interval.
    std::this_thread::sleep_for(milliseconds(50));
    asleep += support::process_state(pid) == 'S' ? 1 : 0;
  }
  return asleep;
}

TEST(Supervisor, StopsAcceptingAtFdLimitWithoutSpinning) {
  Supervised supervised({.fd_limit = 64});
  std::vector<std::unique_ptr<Client>> served;
  std::vector<std::unique_ptr<Client>> waiting;
  // Half of the 64 descriptors are reserved and one is the listening socket, which leaves 31
  // descriptors for clients.
  for (int i = 0; i < 31; ++i) {
    served.push_back(std::make_unique<Client>(supervised.socket()));
    ASSERT_EQ(served.back()->call(Op::kPing, 1), 1U) << i;
  }
  for (int i = 0; i < 20; ++i) {
    waiting.push_back(std::make_unique<Client>(supervised.socket()));
    ASSERT_TRUE(waiting.back()->send(Op::kPing, 2));
  }
  EXPECT_GE(count_sleeping_samples(supervised.pid()), 4);
  served.back()->send(Op::kRaise, SIGKILL);  // The reserve must suffice for a restart.
  for (auto& client : served) ASSERT_EQ(client->call(Op::kPing, 3), 3U);
  EXPECT_EQ(served.front()->call(Op::kStarts), 2U);
  served.resize(10);
  for (auto& client : waiting) ASSERT_EQ(client->call(Op::kPing, 4), 4U);
}

TEST(Supervisor, BacksOffWhenAcceptRunsOutOfDescriptors) {
  Supervised supervised;
  Client client(supervised.socket());
  ASSERT_EQ(client.call(Op::kPing, 1), 1U);
  rlimit before{};
  ASSERT_EQ(::prlimit(supervised.pid(), RLIMIT_NOFILE, nullptr, &before), 0);
  const rlimit low_limit{8, before.rlim_max};  // Fewer than it already has open.
  ASSERT_EQ(::prlimit(supervised.pid(), RLIMIT_NOFILE, &low_limit, nullptr), 0);
  Client waiting_client(supervised.socket());
  ASSERT_TRUE(waiting_client.send(Op::kPing));
  EXPECT_GE(count_sleeping_samples(supervised.pid()), 4);
  EXPECT_EQ(client.call(Op::kPing, 2), 2U);
  EXPECT_TRUE(supervised.wait_for_log("cannot accept new clients"));
  // The low limit is propagated to the daemon, which then could not receive the waiting client's
  // descriptor, so restore the daemon's limit first. The supervisor does not propagate the limit
  // again until its own limit changes.
  ASSERT_TRUE(eventually([&] { return client.call(Op::kSoftLimit) == low_limit.rlim_cur; }));
  ASSERT_EQ(::prlimit(supervised.daemon(), RLIMIT_NOFILE, &before, nullptr), 0);
  ASSERT_EQ(::prlimit(supervised.pid(), RLIMIT_NOFILE, &before, nullptr), 0);
  EXPECT_EQ(waiting_client.call(Op::kPing, 3), 3U);
}

}  // namespace
}  // namespace vxs::supervisor_test
