// Operating system wrappers for the replicator: signals, clocks and polling.
#pragma once

#include <string>
#include <vector>

#include "replication/pool/actions.hh"
#include "store/base/descriptor.hh"

namespace vxs::replication {

/// Subprocess::Options::exec_failure_prefix for every program that the replicator starts.
inline constexpr const char* kExecFailurePrefix = "vxenstored-replicate: cannot execute ";

/// Receives SIGTERM, SIGINT and SIGHUP through a signalfd. Create it before starting any thread,
/// because threads inherit the signal mask.
class Signals {
 public:
  Signals();
  /// Returns a descriptor that is readable while a signal is pending.
  [[nodiscard]] int fd() const noexcept { return fd_.get(); }
  /// Consumes one pending signal without blocking. Returns false if there is none.
  [[nodiscard]] bool consume() const noexcept;
  /// Lets the signals terminate the process again, for a command that does not poll fd().
  static void unblock() noexcept;

 private:
  Descriptor fd_;
};

/// Reads CLOCK_BOOTTIME.
[[nodiscard]] Time now() noexcept;
/// Returns the wall-clock time in UTC, e.g. "2026-12-19T23:00:01Z".
[[nodiscard]] std::string current_timestamp();

/// Waits until one of the descriptors is readable or `deadline` passes, but at most 60 seconds.
void wait_readable(const std::vector<int>& descriptors, Time deadline) noexcept;

}  // namespace vxs::replication
