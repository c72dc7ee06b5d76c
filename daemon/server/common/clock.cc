#include "daemon/server/common/clock.hh"

#include "store/base/clocks.hh"

namespace vxs::daemon {

std::int64_t SystemClock::wall_us() { return unix_time_us(); }
std::int64_t SystemClock::monotonic_us() { return clock_us(CLOCK_MONOTONIC); }

}  // namespace vxs::daemon
