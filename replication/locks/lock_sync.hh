// The part of the host's service that sends the heartbeats for its disk locks, and keeps the locks
// in etcd up to date.
#pragma once

#include <functional>
#include <memory>
#include <stop_token>

#include "replication/locks/host_locks.hh"

namespace vxs::replication {

/// Returns a new client for the configured endpoints, or only for `url` if that is not empty.
using ConnectToEtcd = std::function<Result<std::unique_ptr<Etcd>>(const std::string& url)>;

/// Calls HostLocks::sync() once per `interval` until `stop`, and logs the problems. It has its own
/// etcd client, so that a large upload does not delay a heartbeat. Fails only if `connect` does.
[[nodiscard]] Result<void> sync_locks(const Machine& machine, std::chrono::milliseconds interval,
                                      const ConnectToEtcd& connect, const std::stop_token& stop);

}  // namespace vxs::replication
