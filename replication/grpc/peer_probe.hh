// Tests whether the etcd members on this machine can open connections to their peers.
#pragma once

#include <chrono>
#include <span>

#include "replication/etcd/etcd.hh"

namespace vxs::replication {

/// Probes the links from each of `members` that runs on this machine to all the others. Omits a
/// link that cannot be probed. Waits for at most `timeout`, apart from resolving names.
[[nodiscard]] PeerLinks probe_peer_links(std::span<const EtcdMember> members,
                                         std::chrono::milliseconds timeout);

}  // namespace vxs::replication
