// Checks the redundancy and the capacity of the etcd cluster.
#pragma once

#include "daemon/client/pool_status.hh"
#include "replication/etcd/etcd.hh"
#include "replication/health/pool_snapshot.hh"

namespace vxs::replication {

/// If the pool is unreadable for lack of a quorum, adds one problem for that and for the checks
/// that it prevents, and returns true.
bool check_lost_quorum(const PoolSnapshot& snapshot, client::PoolStatus& status);

/// Adds etcd's other problems, and its figures, to `status`. REQUIRES: `snapshot.etcd` has a value.
void check_etcd(const PoolSnapshot& snapshot, client::PoolStatus& status);

/// Returns the advice for an etcd member that does not work, without a full stop.
[[nodiscard]] const char* etcd_log_advice(const PoolSnapshot& snapshot);

}  // namespace vxs::replication
