// The part of `vxs top` that shows the running daemon's request counters.
#pragma once

#include <cstdint>

#include "tools/vxs/context/context.hh"

namespace vxs::tools {

/// Prints the `limit` clients (0: all) with the highest request rate, and among idle clients those
/// with the most requests. Returns false, and prints nothing, if --repository is given or no daemon
/// provides the counters. Prints a warning on stderr if the daemon is unresponsive.
[[nodiscard]] bool print_top_requests(Context& context, std::uint64_t limit);

}  // namespace vxs::tools
