// The supervisor's scheduler time slice.
#pragma once

#include <chrono>

namespace vxs::supervisor {

/// Every new client waits for the supervisor. On a busy CPU, the supervisor in turn may wait for
/// milliseconds, until the running task has used its slice. Since Linux 6.12, a task that wakes up
/// can preempt one with a longer slice, and its share of the CPU stays the same. This is the
/// shortest slice that Linux allows, and is enough to pass on one client.
inline constexpr std::chrono::microseconds kShortTimeSlice{100};
inline constexpr std::chrono::microseconds kDefaultTimeSlice{0};

/// Sets the slice of the calling thread, but not that of the children that it starts later. Does
/// nothing if the kernel refuses, or if the administrator has set a negative nice value or another
/// policy, which those children must still inherit.
void set_time_slice(std::chrono::nanoseconds slice) noexcept;

}  // namespace vxs::supervisor
