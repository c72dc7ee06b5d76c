// CONTROL vxs-watches: lists the watches that affect a path.
#pragma once

#include "daemon/server/connection/request.hh"
#include "daemon/server/control/control_context.hh"

namespace vxs::daemon {

/// Implements "vxs-watches <path> [<number>]" for `vxs watches`. The reply is a page of
/// client::Watcher that starts at the watch with index <number>. Errors: kInval.
[[nodiscard]] ControlResult control_vxs_watches(const ControlContext& context, ControlArgs args);

}  // namespace vxs::daemon
