// The unit of the limits on delays: a commit of 800 new nodes, timed in the same run. The daemon
// executes a commit in one step, so any guest can cause a delay of one unit.
#pragma once

#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdio>
#include <string>

#include "tests/integration/abuse/requests.hh"
#include "tests/support/processes.hh"
#include "tests/support/shared_memory.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/wire_client.hh"

namespace vxs::abuse {

/// Returns one of 800 paths below "w".
inline std::string flood_path(int number) {
  return "w/" + std::to_string(number / 100 % 8) + "/" + std::to_string(number % 100);
}

/// Returns the median CPU time that `daemon` needs for a commit of these paths by `client`.
/// REQUIRES: the paths are not watched, so that slow events cannot raise their own limit.
inline std::chrono::microseconds commit_time(support::FrameClient& client, pid_t daemon) {
  using namespace support;
  const auto cpu_time = [&] {
    wait_until_asleep(daemon);  // The kernel updates the counter when the thread sleeps.
    return read_schedstat(daemon).cpu_time;
  };
  std::array<std::chrono::microseconds, 3> times{};
  for (auto& time : times) {
    const std::uint32_t tx = start_tx(client);
    for (int i = 0; i < 800; ++i) EXPECT_EQ(write(client, flood_path(i), "v", tx), kOk);
    const auto before = cpu_time();
    EXPECT_EQ(commit(client, tx), kOk);
    time = cpu_time() - before;
    EXPECT_EQ(rm(client, "w"), kOk);
  }
  std::ranges::sort(times);
  std::printf("  one commit: %ld us\n", static_cast<long>(times[1].count()));
  return times[1];
}

/// Measures once, on a separate daemon, so that the quotas and the history of a test are unchanged.
inline std::chrono::microseconds commit_time() {
  static const std::chrono::microseconds time = [] {
    support::VxenstoredProcess daemon({.parent_dir = support::scratch_parent()});
    support::WireClient client(daemon.socket_path());
    return commit_time(client, daemon.daemon_pid());
  }();
  return time;
}

/// Checks the CPU time by which guests delay other clients during a restart or a clean-up.
/// Unbounded work takes as long as thousands of commits.
inline void expect_bounded_delay([[maybe_unused]] std::chrono::microseconds actual,
                                 [[maybe_unused]] std::chrono::microseconds control = {}) {
#if !defined(VXS_ASAN) && !defined(VXS_TSAN)
  const auto limit = 2 * control + 400 * commit_time();
  std::printf("  delay: %ld us of at most %ld\n", static_cast<long>(actual.count()),
              static_cast<long>(limit.count()));
  EXPECT_LE(actual.count(), limit.count());
#endif
}

}  // namespace vxs::abuse
