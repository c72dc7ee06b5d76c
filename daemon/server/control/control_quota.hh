// The CONTROL commands quota, quota-soft (conformance H2) and vxs-quota.
#pragma once

#include <vector>

#include "daemon/server/connection/request.hh"
#include "daemon/server/control/control_context.hh"
#include "protocol/ids.hh"

namespace vxs::daemon {

/// Returns the domains that have exceeded a hard quota, most recent first. The `outstanding` quota
/// is ignored, because reaching it only throttles the guest briefly.
[[nodiscard]] std::vector<DomId> quota_exceeded_domains(const Accounts& accounts);

/// Implements "vxs-quota [<domid>]" for `vxs quota`. The reply is a page of client::DomainUsage
/// that starts at <domid>. Errors: kInval.
[[nodiscard]] ControlResult control_vxs_quota(const ControlContext& context, ControlArgs args);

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
