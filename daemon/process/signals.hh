// Sets up and receives signals (conformance I9), and raises the file descriptor limit.
#pragma once

#include <sys/types.h>

#include <csignal>
#include <cstdint>
#include <optional>

#include "store/base/descriptor.hh"
#include "store/base/result.hh"

namespace vxs::process {

/// Ignores SIGPIPE and SIGXFSZ, so that a closed peer or an exceeded file size limit causes an
/// error instead of terminating the process. Also resets the signal state inherited from the
/// parent: restores the default action of SIGHUP, SIGTERM, SIGINT and SIGCHLD, and unblocks all
/// signals. Call this first in main(). A process that has re-executed itself sets `keep_blocked`,
/// so that a signal that arrived meanwhile waits for open_signals().
void prepare_signals(bool keep_blocked = false);

struct Signal {
  int number = 0;
  pid_t sender = 0;              ///< 0 for the kernel, and for a process outside this pid namespace
  bool is_stop_request = false;  ///< The sender called request_stop().
};

/// Blocks SIGTERM, SIGINT, SIGHUP, SIGUSR1 and SIGUSR2, and returns a signalfd for them. Any other
/// running thread must already block them.
[[nodiscard]] Result<Descriptor> open_signals();
/// Returns the next pending signal of a descriptor from open_signals(). Never blocks.
[[nodiscard]] std::optional<Signal> read_signal(const Descriptor& signals);
/// Sends a SIGTERM that the receiver can distinguish from that of a plain kill(1).
[[nodiscard]] Result<void> request_stop(pid_t pid);

/// Blocks all signals in the calling thread for the lifetime of this object. Threads started in
/// that time inherit the mask, so that signals are only delivered to the main thread.
class ScopedSignalBlock {
 public:
  ScopedSignalBlock() noexcept;
  ~ScopedSignalBlock();
  ScopedSignalBlock(const ScopedSignalBlock&) = delete;
  ScopedSignalBlock& operator=(const ScopedSignalBlock&) = delete;

 private:
  sigset_t old_mask_;
};

/// Raises the soft limit on open file descriptors to the hard limit and returns the limit now in
/// effect. XENSTORED_MAX_OPEN_FDS in xencommons sets both limits (I5), whereas systemd by default
/// raises only the hard limit.
std::uint64_t raise_descriptor_limit();

}  // namespace vxs::process
