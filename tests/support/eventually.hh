// The default test timeout, and a helper that polls for a condition.
#pragma once

#include <chrono>
#include <thread>

namespace vxs::support {

// Only a failing test waits this long. The value is generous because loaded machines respond
// slowly, and one sync can take 12 s on a busy disk.
inline constexpr std::chrono::milliseconds kDefaultTimeout{60'000};

// Polls `condition` every 2 ms until it is true. Returns false on timeout.
template <typename Condition>
bool eventually(Condition&& condition, std::chrono::milliseconds timeout = kDefaultTimeout) {
  const auto deadline = std::chrono::steady_clock::now() + timeout;
  while (!condition()) {
    if (std::chrono::steady_clock::now() >= deadline) return false;
    std::this_thread::sleep_for(std::chrono::milliseconds(2));
  }
  return true;
}

}  // namespace vxs::support
