// The CONTROL commands quota and quota-soft (conformance H2).
#pragma once

#include "daemon/server/connection/request.hh"
#include "daemon/server/control/control_context.hh"

namespace vxs::daemon {

/// Implements "quota":
/// - without arguments, lists the global limits;
/// - "set <name> <n>" sets a global limit, where n is at least 1;
/// - "<domid>" lists a domain's current and peak usage;
/// - "max [-r]" lists the peak usage of any guest, and with -r resets it.
///
/// Errors: kInval; kNoent if the domain does not exist.
[[nodiscard]] ControlResult control_quota(const ControlContext& context, ControlArgs args);
/// Implements "quota-soft", which lists or sets the global soft limits. Errors: kInval.
[[nodiscard]] ControlResult control_quota_soft(const ControlContext& context, ControlArgs args);

}  // namespace vxs::daemon
