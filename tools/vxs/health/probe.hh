// Detects a file system that does not respond, without blocking on it.
#pragma once

#include <chrono>
#include <functional>

namespace vxs::tools {

/// Runs `access` in a child process, and returns false if it has not finished after `timeout`. A
/// thread would not do, because a process cannot exit while one of its threads is in
/// uninterruptible I/O. Returns true if no child can be started.
[[nodiscard]] bool finishes_within(std::chrono::milliseconds timeout,
                                   const std::function<void()>& access);

}  // namespace vxs::tools
