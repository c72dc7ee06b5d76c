// Collects the evidence for the pool's checks (replication/health), and runs them periodically.
#pragma once

#include <string>
#include <thread>

#include "replication/app/options.hh"
#include "replication/copies/service/copy_service.hh"
#include "replication/health/pool_snapshot.hh"

namespace vxs::replication {

/// Updates all of `snapshot` except `etcd` and `copies`, which are expensive and change slowly.
void refresh_snapshot(Etcd& etcd, const Options& options, PoolSnapshot& snapshot);

/// Publishes this host's HostReport and writes the file of daemon/client/pool_status.hh. It has its
/// own thread and etcd client, so that the checks cannot delay a heartbeat. The destructor waits
/// for the current calls to etcd, and removes the file.
class PoolMonitor {
 public:
  /// `options` and `copies` must outlive this object. `socket` is that of the host's Xenstore
  /// daemon.
  PoolMonitor(const Options& options, bool lists_vms, const std::string& socket,
              const CopyService& copies);

 private:
  std::jthread thread_;
};

}  // namespace vxs::replication
