// Detects a file system that does not respond, without blocking on it.
#pragma once

#include <sys/types.h>

#include <chrono>
#include <functional>

#include "store/base/descriptor.hh"

namespace vxs::process {

/// Runs a function in a child process. A thread would not do, because a process cannot exit while
/// one of its threads is in uninterruptible I/O. The child is killed when this object is destroyed
/// or this process exits, even after a change of user.
class FileSystemProbe {
 public:
  /// REQUIRES: this process has only one thread.
  explicit FileSystemProbe(const std::function<void()>& access);

  /// Returns false if the function is still running after `timeout`, which may be 0. Returns true
  /// if no child could be started.
  [[nodiscard]] bool finishes_within(std::chrono::milliseconds timeout);

 private:
  pid_t child_ = -1;
  Descriptor pipe_;  ///< The child's exit closes the other end. Empty once it has exited.
};

}  // namespace vxs::process
