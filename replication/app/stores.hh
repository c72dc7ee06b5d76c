// Describes the stores in etcd, for the `vxs pool` commands.
#pragma once

#include "replication/vms/pool_reader.hh"
#include "store/base/json/json_line.hh"

namespace vxs::replication {

/// Returns the fields of a "pool_store" object.
[[nodiscard]] Json store_json(const PoolStore& store);

}  // namespace vxs::replication
