// Lets an event loop wait for a process to exit.
#pragma once

#include <sys/types.h>

#include <optional>

#include "store/base/descriptor.hh"

namespace vxs {

/// Returns a descriptor that becomes readable when the process exits. The process need not be a
/// child, and a child is not reaped. The descriptor is a pidfd or, before Linux 5.3, a pipe that a
/// helper thread writes to. Returns an empty Descriptor and sets errno if the process does not
/// exist or a descriptor or thread cannot be created.
[[nodiscard]] Descriptor open_exit_fd(pid_t pid);

/// Sends a signal to the process unless it has exited. `exit_fd` must come from open_exit_fd(pid).
void send_signal(const Descriptor& exit_fd, pid_t pid, int signal_number) noexcept;

/// Waits for a child to exit and returns its waitpid() status. Returns nullopt if `pid` is not a
/// child of this process. A `pid` of -1 selects any child. Async-signal-safe.
std::optional<int> reap_child(pid_t pid) noexcept;

}  // namespace vxs
