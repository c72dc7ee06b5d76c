// CONTROL vxs-transactions: lists the open transactions of every client.
#pragma once

#include "daemon/server/connection/request.hh"
#include "daemon/server/control/control_context.hh"

namespace vxs::daemon {

/// Implements "vxs-transactions [<number>]" for `vxs top transactions`. The reply is a page of
/// client::OpenTransaction that starts at position <number>. Errors: kInval.
[[nodiscard]] ControlResult control_vxs_transactions(const ControlContext& context,
                                                     ControlArgs args);

}  // namespace vxs::daemon
