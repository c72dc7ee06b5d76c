// CONTROL vxs-nodes: reports which subtrees contain the nodes that a guest owns.
#pragma once

#include <string_view>
#include <vector>

#include "daemon/client/lists.hh"
#include "daemon/server/connection/request.hh"
#include "daemon/server/control/control_context.hh"

namespace vxs::daemon {

/// Returns the subtrees that each contain at least a tenth of `paths`, largest first, so at most
/// ten. A subtree is divided into its children unless it is a collection of similar entries, such
/// as backend/vif with one child per VM. `paths` must be distinct, absolute and canonical.
[[nodiscard]] std::vector<client::OwnedSubtree> largest_subtrees(
    std::vector<std::string_view> paths);

/// Implements "vxs-nodes <domid>" for `vxs quota`. Takes time proportional to the number of nodes
/// whose permissions name the domain. Errors: kInval.
[[nodiscard]] ControlResult control_vxs_nodes(const ControlContext& context, ControlArgs args);

}  // namespace vxs::daemon
