// Sets up signal dispositions and masks (conformance I9) and the file descriptor limit.
#pragma once

#include <csignal>
#include <cstdint>

namespace vxs::process {

/// Ignores SIGPIPE and SIGXFSZ, so that a closed peer or an exceeded file size limit causes an
/// error instead of terminating the process. Also resets the signal state inherited from the
/// parent: restores the default action of SIGHUP, SIGTERM, SIGINT and SIGCHLD, and unblocks all
/// signals. Call this first in main().
void prepare_signals();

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
