// CONTROL check: verifies the tree against the counters derived from it (conformance H2).
#pragma once

#include "daemon/server/connection/request.hh"
#include "daemon/server/control/control_context.hh"

namespace vxs::daemon {

/// Walks the whole tree and verifies the node count, the total sizes of child names, permission
/// lists, generations and watch accounting. Nothing is repaired: an immutable tree cannot contain
/// unreachable nodes, so there are none to remove. Any mismatch indicates a bug in the daemon and
/// is reported in both the reply and the log. Returns "OK" if there is no mismatch.
[[nodiscard]] ControlResult check_store(const ControlContext& context);

}  // namespace vxs::daemon
