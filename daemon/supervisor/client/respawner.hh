// Lets the daemon start a replacement supervisor when the current one exits.
#pragma once

#include <sys/types.h>

#include <string>
#include <vector>

#include "store/base/descriptor.hh"

namespace vxs::supervisor {

/// Holds the supervisor's executable open and stores its command line, so that an identical
/// supervisor can be started later. Not thread-safe.
class Respawner {
 public:
  /// spawn() fails until capture() has been called.
  Respawner() = default;
  /// Records the executable and command line of a running supervisor. If they cannot be read from
  /// /proc, spawn() fails.
  void capture(pid_t supervisor);

  /// Starts a supervisor as a child of this process, with VXENSTORED_SUPERVISOR_ADOPT in its
  /// environment, and returns the daemon's end of the channel. Returns an empty descriptor on
  /// failure, and logs any system call error. Also reaps the previously spawned supervisor.
  [[nodiscard]] Descriptor spawn();

 private:
  Descriptor binary_;
  std::vector<std::string> arguments_;
  pid_t spawned_ = -1;
};

}  // namespace vxs::supervisor
