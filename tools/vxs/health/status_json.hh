// Converts the status of the daemon and the replicator into the objects of `vxs status --json`.
// Each object has a fixed set of fields. A field that was not reported is null.
#pragma once

#include "daemon/client/status.hh"
#include "tools/vxs/output/json.hh"

namespace vxs::tools {

[[nodiscard]] Json daemon_status_json(const client::Status& status);
[[nodiscard]] Json replication_status_json(const client::ReplicatorStatus& status);

}  // namespace vxs::tools
