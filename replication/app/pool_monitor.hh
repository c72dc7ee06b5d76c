// Collects the evidence for the pool's checks (replication/health), and runs them periodically.
#pragma once

#include <stop_token>
#include <string>

#include "replication/app/options.hh"
#include "replication/copies/service/copy_service.hh"
#include "replication/health/pool_snapshot.hh"

namespace vxs::replication {

/// Updates all of `snapshot` except `etcd` and `copies`, which are expensive and change slowly.
void refresh_snapshot(Etcd& etcd, const Options& options, PoolSnapshot& snapshot);

/// Publishes this host's HostReport and writes the file of daemon/client/pool_status.hh until
/// `stop`, and then removes the file. Run it on its own thread, so that the checks cannot delay a
/// heartbeat. `socket` is that of the host's Xenstore daemon.
void monitor_pool(const std::stop_token& stop, const Options& options, bool lists_vms,
                  const std::string& socket, const CopyService& copies);

}  // namespace vxs::replication
