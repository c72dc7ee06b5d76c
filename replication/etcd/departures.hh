// Remembers the members that have *departed*: while a cluster listed them, the server at their
// address replied as part of another cluster, as it does after a restore. The first cluster is then
// probably obsolete. It stays so if that server is slow or off, and even if the member is removed,
// so a departure ends only when the address replies from the first cluster again.
//
// The two clusters need not be visible at the same time, or to the same process. The host therefore
// keeps a file at `path`, with one line for each cluster that it has seen:
//
//   cluster=ID voters=ID,... addresses=HOST:PORT,... departed=HOST:PORT,...
#pragma once

#include <span>
#include <string>

#include "replication/etcd/discovery.hh"

namespace vxs::replication {

/// Updates the file from `views`. Other processes and threads may do so at the same time.
[[nodiscard]] Result<void> record_departures(const std::string& path,
                                             std::span<const ClusterView> views, bool insecure);

/// Fails if a member of `cluster` has departed. The error is kIo with EBUSY, because the member may
/// return at any time.
[[nodiscard]] Result<void> check_departures(const std::string& path, const EtcdMembership& cluster);

}  // namespace vxs::replication
