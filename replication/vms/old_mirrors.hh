// Version 0.3.0 could store a host's unredacted journal and its guests' values in etcd. An upgraded
// host deletes its own. This file covers the hosts that are down, or are no longer members.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "replication/etcd/etcd.hh"

namespace vxs::replication {

/// Hosts that had a journal in etcd.
struct OldMirrors {
  std::vector<std::string> deleted;
  std::vector<std::string> running;  ///< these are still uploading theirs
};

/// Keeps the hosts' heartbeats and VMs, and every HA store. Needs write access to the keys of the
/// affected hosts. `now` is in seconds since the Unix epoch.
[[nodiscard]] Result<OldMirrors> delete_old_mirrors(Etcd& etcd, std::int64_t now);

}  // namespace vxs::replication
