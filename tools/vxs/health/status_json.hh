// Converts the `key: value` lines of a status into the typed objects of `vxs status --json`.
//
// Each object has a fixed set of fields. A missing or malformed line becomes null, and unknown
// lines are ignored.
#pragma once

#include "tools/vxs/daemon_status.hh"
#include "tools/vxs/output/json.hh"

namespace vxs::tools {

[[nodiscard]] Json daemon_status_json(const DaemonStatus& status);
[[nodiscard]] Json journal_status_json(const DaemonStatus& status);
[[nodiscard]] Json history_status_json(const DaemonStatus& status);
[[nodiscard]] Json replication_status_json(const DaemonStatus& status);

}  // namespace vxs::tools
