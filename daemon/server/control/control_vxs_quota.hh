// CONTROL vxs-quota: reports the resource usage of every domain.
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

}  // namespace vxs::daemon
