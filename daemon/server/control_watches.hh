// CONTROL vxs-watches.
#pragma once

#include "daemon/server/control.hh"

namespace vxs::daemon {

/// For `vxs watches`. "<path> [<number>]" lists the watches of a path, from the watch with this
/// number on, as many as fit a reply; "more <number>" says where to go on. Each watch is a line
/// with escaped fields, separated by tabs: connection, domid, pid (0: a ring), events sent, merged
/// and dropped of that connection, events that it has not read, "here" or "below", path, token,
/// command, events coalesced. Errors: kInval.
[[nodiscard]] ControlResult control_vxs_watches(Server& server, ControlArgs args);

}  // namespace vxs::daemon
