// Measures the CPU time of the calling thread. Prefer counting operations, and use this only when
// they cannot be counted from outside.
#pragma once

#include <algorithm>
#include <cstdint>
#include <ctime>
#include <limits>

namespace vxs::test {

/// Runs `work` three times and returns the lowest CPU time in microseconds. Taking the minimum
/// reduces noise from other processes.
template <typename Work>
std::int64_t cpu_us(const Work& work) {
  const auto now = [] {
    timespec time{};
    ::clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time);
    return std::int64_t{time.tv_sec} * 1'000'000 + time.tv_nsec / 1000;
  };
  auto min_us = std::numeric_limits<std::int64_t>::max();
  for (int i = 0; i < 3; ++i) {
    const std::int64_t before = now();
    work();
    min_us = std::min(min_us, now() - before);
  }
  return min_us;
}

}  // namespace vxs::test
