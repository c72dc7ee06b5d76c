// The default test timeout, and a helper that polls for a condition.
#pragma once

#include <algorithm>
#include <chrono>
#include <thread>

namespace vxs::support {

// Only a failing test waits this long. The value is generous because loaded machines respond
// slowly, and one sync can take 12 s on a busy disk.
inline constexpr std::chrono::milliseconds kDefaultTimeout{60'000};

// Polls `condition` until it is true, at intervals that grow to `max_interval`. Returns false only
// if a check that began after the timeout has failed, so a late wake-up cannot cause a failure.
template <typename Condition>
bool eventually(Condition&& condition, std::chrono::milliseconds timeout = kDefaultTimeout,
                std::chrono::microseconds max_interval = std::chrono::milliseconds(2)) {
  const auto deadline = std::chrono::steady_clock::now() + timeout;
  for (auto interval = max_interval / 8;; interval = std::min(2 * interval, max_interval)) {
    const bool is_last_check = std::chrono::steady_clock::now() >= deadline;
    if (condition()) return true;
    if (is_last_check) return false;
    // Delay: the polling interval.
    std::this_thread::sleep_for(interval);
  }
}

}  // namespace vxs::support
