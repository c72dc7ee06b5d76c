// Shared parts of the `vxs pool` commands that list the contents of etcd.
#pragma once

#include "replication/app/commands.hh"
#include "replication/vms/pool_reader.hh"
#include "store/base/json/json_line.hh"

namespace vxs::replication {

/// Returns the fields of a "pool_store" object.
[[nodiscard]] Json store_json(const PoolStore& store);

/// Fails unless this machine has confirmed the etcd cluster, which may otherwise be one that a
/// restore has replaced. The error says that a list may be incomplete, for kExitUnavailable.
/// Succeeds for a pool of which this machine keeps no record, as with --etcd.
[[nodiscard]] Result<void> check_list_is_current(Context& context);

}  // namespace vxs::replication
