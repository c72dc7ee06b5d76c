// Waiting for the end of a process in a loop that waits for other things, too.
#pragma once

#include <sys/types.h>

#include "daemon/host/process/descriptor.hh"

namespace vxs::process {

/// Readable when the process has ended. It need not be a child; a child is not reaped. This is a
/// pidfd, and before Linux 5.3 a pipe behind which a thread waits. None if there is no such
/// process, or no descriptor or thread is left: errno says so.
[[nodiscard]] Descriptor end_of(pid_t pid);

/// Sends a signal to the process, unless it has ended. `end` must come from end_of(pid).
void send_signal(const Descriptor& end, pid_t pid, int number) noexcept;

}  // namespace vxs::process
