// CONTROL vxs-watches: lists the watches that affect a path.
#pragma once

#include "daemon/server/connection/request.hh"
#include "daemon/server/control/control_context.hh"

namespace vxs::daemon {

/// Implements "vxs-watches <path> [<number>]" for `vxs watches`. The reply starts at the watch with
/// index <number> and holds as many watches as fit. A final "more <number>" line gives the argument
/// for the next request.
///
/// Each watch is one line of escaped, tab-separated fields: connection ID, domid, pid (0 for a
/// ring), the connection's counts of sent, merged, dropped and unread events, "here" or "below",
/// path, token, process name, and the count of coalesced events. Errors: kInval.
[[nodiscard]] ControlResult control_vxs_watches(const ControlContext& context, ControlArgs args);

}  // namespace vxs::daemon
