#pragma once
// Reads the CPU time, scheduling delay and memory usage of a process.

#include <sys/types.h>

#include <cstdint>

namespace vxs::bench {

struct CpuTimes {
  std::uint64_t main_ns = 0;  // Main thread only (first field of /proc/PID/task/PID/schedstat).
  std::uint64_t all_ns = 0;   // All threads, including those that have exited, and all children.
};

// Throws BenchError if the process has exited. `all_ns` comes from the process CPU clock, which has
// nanosecond resolution; /proc/PID/stat reports the same value in 10 ms ticks.
[[nodiscard]] CpuTimes read_cpu_times(pid_t pid);

// Return the total time that the main thread of `pid` (or, for self_*, the calling thread) has
// spent runnable but waiting for a CPU. This delay is caused by other load on the machine, so
// benchmarks subtract it from latencies.
[[nodiscard]] double run_queue_wait_ms(pid_t pid);
[[nodiscard]] double self_run_queue_wait_ms();

// Waits until the process has used less than 2% of a CPU for `settle_ms`, so that deferred work
// (history, checkpoints) is included in the measurement. Returns false if the process is still busy
// after `timeout_ms`.
bool wait_until_idle(pid_t pid, int settle_ms, int timeout_ms);

// Returns VmRSS in bytes. Throws BenchError if the process has exited.
[[nodiscard]] std::uint64_t read_rss_bytes(pid_t pid);

}  // namespace vxs::bench
