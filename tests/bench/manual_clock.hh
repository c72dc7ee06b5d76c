#pragma once
// The interface of libmanual_clock.so, an LD_PRELOAD library that stops all clocks of a process.
// Timers, time slices and batches then no longer depend on the speed or the load of the machine.

#include <csignal>
#include <cstdint>

namespace vxs::bench {

// The contents of the file that $MANUAL_CLOCK names. Change it only while the processes sleep.
struct ManualClock {
  // The value of every clock. It is later than any real time stamp of a file or a process.
  std::int64_t seconds = 4'000'000'000;
  // A planted slowdown: the number of loop iterations and system calls added to each kWakeSignal.
  std::int32_t extra_iterations = 0;
  std::int32_t extra_system_calls = 0;
};

// Interrupts a poll, so that the process runs the timers that are due.
inline constexpr int kWakeSignal = SIGWINCH;
// Also calls the function vxs_dump_profile(), for callgrind's option --dump-before.
inline constexpr int kDumpSignal = SIGURG;

}  // namespace vxs::bench
