// CONTROL vxs-clients and vxs-sockets: report the requests and open connections of every client.
#pragma once

#include "daemon/server/connection/request.hh"
#include "daemon/server/control/control_context.hh"

namespace vxs::daemon {

/// Implements "vxs-clients [<number>]" for `vxs top`. The reply is a page of client::ClientActivity
/// that starts at position <number>. Rings that have made no request are omitted. Errors: kInval.
[[nodiscard]] ControlResult control_vxs_clients(const ControlContext& context, ControlArgs args);

/// Implements "vxs-sockets [<number>]" for `vxs top`. The reply is a page of client::SocketHolder
/// that starts at position <number>. Errors: kInval.
[[nodiscard]] ControlResult control_vxs_sockets(const ControlContext& context, ControlArgs args);

}  // namespace vxs::daemon
