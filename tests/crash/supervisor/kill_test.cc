// Stress tests that kill the daemon many times, to check that no connection is lost under load and
// that restarts leak no resources.
#include <gtest/gtest.h>
#include <signal.h>

#include <algorithm>
#include <atomic>
#include <cstdlib>
#include <fstream>
#include <memory>
#include <random>
#include <string>
#include <thread>

#include "tests/support/contents.hh"
#include "tests/support/long_run.hh"
#include "tests/support/supervisor/supervised.hh"

namespace vxs::supervisor_test {
namespace {

constexpr unsigned kMaxKillDelayUs = 40'000;

/// Client load, shared by several threads. Each thread has one long-lived connection and repeatedly
/// opens short-lived ones that send a few requests.
struct Load {
  std::atomic<bool> stop{false};
  std::atomic<std::uint64_t> replies{0};
  std::atomic<std::uint64_t> connections{0};
  std::atomic<std::uint64_t> violations{0};

  void run(const std::string& path, unsigned seed) {
    std::minstd_rand random(seed);
    std::uint64_t number = 0;
    const auto ping = [&](Client& client) {
      const auto reply = client.call(Op::kPing, ++number);
      reply == number ? ++replies : ++violations;
      return reply == number;
    };
    Client long_lived(path);
    while (!stop && ping(long_lived)) {
      Client short_lived(path);
      ++connections;
      for (auto i = random() % 5; i > 0; --i) {
        if (!ping(short_lived)) return;
      }
    }
  }
};

TEST(Supervisor, LosesNoConnectionWhenDaemonIsKilledAtRandomTimes) {
  const int kills = support::run_size(200);
  Supervised supervised({.options = {"--backoff-max", "5"}});
  Client idle_client(supervised.socket());
  ASSERT_EQ(idle_client.call(Op::kPing, 1), 1U);
  const auto baseline_fds = supervised.fds_when_idle();
  Load load;
  std::vector<std::thread> threads;
  for (unsigned i = 0; i < 4; ++i) {
    threads.emplace_back([&load, i, path = supervised.socket()] { load.run(path, i + 1); });
  }
  std::mt19937 random(support::run_seed(20261122));
  pid_t killed = 0;
  for (int i = 0; i < kills; ++i) {
    // Let every second daemon serve a request first. The others may be killed at any point during
    // start-up.
    if (i % 2 == 0) {
      const std::uint64_t before = load.replies;
      EXPECT_TRUE(eventually([&] { return load.replies > before; })) << i;
    }
    // Delay: varies the moment of the kill.
    std::this_thread::sleep_for(std::chrono::microseconds(random() % kMaxKillDelayUs));
    pid_t daemon = 0;
    EXPECT_TRUE(eventually([&] {
      daemon = supervised.daemon();
      return daemon != 0 && daemon != killed;
    })) << i;
    if (daemon == 0) break;
    ::kill(daemon, SIGKILL);
    killed = daemon;
  }
  load.stop = true;
  for (auto& thread : threads) thread.join();
  EXPECT_EQ(load.violations, 0U) << supervised.output();
  EXPECT_EQ(idle_client.call(Op::kPing, 2), 2U);
  EXPECT_EQ(idle_client.call(Op::kStarts), static_cast<std::uint64_t>(kills) + 1);
  EXPECT_TRUE(eventually([&] { return count_open_fds(supervised.pid()) == baseline_fds; }));
  std::printf("%d kills, %llu replies, %llu connections\n", kills,
              static_cast<unsigned long long>(load.replies),
              static_cast<unsigned long long>(load.connections));
}

std::size_t count_mappings(pid_t pid) {
  const std::string maps = support::contents("/proc/" + std::to_string(pid) + "/maps");
  return static_cast<std::size_t>(std::count(maps.begin(), maps.end(), '\n'));
}

std::size_t resident_kib(pid_t pid) {
  std::ifstream stream("/proc/" + std::to_string(pid) + "/status");
  for (std::string line; std::getline(stream, line);) {
    if (line.rfind("VmRSS:", 0) == 0) return std::stoul(line.substr(6));
  }
  return 0;
}

TEST(Supervisor, DoesNotLeakOverManyRestarts) {
  const int restarts = support::run_size(200);
  Supervised supervised({.options = {"--backoff-max", "0"}});
  std::vector<std::unique_ptr<Client>> clients;
  for (int i = 0; i < 5; ++i) {
    clients.push_back(std::make_unique<Client>(supervised.socket()));
    ASSERT_EQ(clients.back()->call(Op::kPing, 1), 1U);
  }
  Client& client = *clients.front();
  std::uint64_t starts = 1;
  const auto restart = [&] {
    return client.send(Op::kRaise, SIGKILL) && client.call(Op::kStarts) == ++starts;
  };
  for (int i = 0; i < 20; ++i) ASSERT_TRUE(restart());
  // The logging thread maps its own heap when it writes its first line, so wait for that line
  // before counting mappings.
  ASSERT_TRUE(supervised.wait_for_log("kept); restarting"));
  const auto daemon_fds = client.call(Op::kDescriptors);
  ASSERT_TRUE(daemon_fds);
  const auto supervisor_fds = supervised.fds_when_idle();
  [[maybe_unused]] const auto mappings = count_mappings(supervised.pid());
  [[maybe_unused]] const auto resident = resident_kib(supervised.pid());
  for (int i = 0; i < restarts; ++i) ASSERT_TRUE(restart()) << i;
  EXPECT_EQ(client.call(Op::kDescriptors), daemon_fds);
  EXPECT_EQ(supervised.fds_when_idle(), supervisor_fds);
#ifndef VXS_ASAN  // The ASan allocator retains freed memory.
  EXPECT_EQ(count_mappings(supervised.pid()), mappings);
  EXPECT_LT(resident_kib(supervised.pid()),
            resident + 150 + static_cast<std::size_t>(restarts) / 2);
#endif
  for (auto& other : clients) EXPECT_EQ(other->call(Op::kPing, 2), 2U);
}

}  // namespace
}  // namespace vxs::supervisor_test
