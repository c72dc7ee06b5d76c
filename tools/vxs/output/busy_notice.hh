// Prints a note if a command computes for a long time before its first output.
#pragma once

#include <chrono>

namespace vxs::tools {

/// If `fd` is a terminal, prints one note there once the process has used another `cpu_time`, even
/// if `fd` is redirected by then. Waiting does not count. Call this only once; it uses SIGVTALRM.
void schedule_busy_notice(int fd, std::chrono::milliseconds cpu_time);
/// Call this before waiting indefinitely, because the CPU time for handling events accumulates.
void cancel_busy_notice();

}  // namespace vxs::tools
