// Checks that the pool's hosts and its HA stores are running.
#pragma once

#include <vector>

#include "daemon/client/pool_status.hh"
#include "replication/health/change_tracker.hh"
#include "replication/health/pool_snapshot.hh"

namespace vxs::replication {

/// Adds the hosts' problems and figures to `status`. Returns the hosts that are sending heartbeats,
/// with PoolStore::read_at set to the time by their own clocks.
[[nodiscard]] std::vector<PoolStore> check_hosts(const PoolContents& pool, ChangeTracker& tracker,
                                                 client::PoolStatus& status);

/// Adds a problem for each HA store that is not served or would not survive its leader's failure.
void check_ha_stores(const PoolContents& pool, ChangeTracker& tracker, client::PoolStatus& status);

/// Returns the advice to read the log of the service on `host`.
[[nodiscard]] std::string service_log_advice(const std::string& host);

/// Returns whether a host whose agent is silent has sent a recent heartbeat for its locks, with a
/// problem. It does so after a restore of etcd, until it has joined again.
[[nodiscard]] bool is_running_apart(const PoolLocks& locks, const PoolStore& host);

}  // namespace vxs::replication
