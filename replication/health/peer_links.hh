// Checks that each etcd member can connect to the peer port of every other one. etcd works while
// one direction of each link to its leader is open, so a closed port may only show when a member
// fails.
//
// Only a member's own machine can probe its links. It publishes the results, by member ID:
//
//     /vxs/host/host-a/peers    time=1800000000 open=1>2 closed=1>3
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "daemon/client/pool_status.hh"
#include "replication/etcd/etcd.hh"

namespace vxs::replication {

struct PeerReport {
  std::int64_t time = 0;  ///< of the probes, in Unix seconds
  PeerLinks links{};
};
using PeerReports = std::map<std::string, PeerReport>;  ///< by machine

/// Reads the valid reports. Fails only if etcd does.
[[nodiscard]] Result<PeerReports> read_peer_reports(Etcd& etcd);
/// Returns the transaction that publishes `report`, unless `published` is still good enough.
[[nodiscard]] std::optional<Transaction> peer_report_update(const PeerReports& published,
                                                            const std::string& machine,
                                                            const PeerReport& report);

/// Returns "etcd member host-a", with the ID in place of the name if it has never started.
[[nodiscard]] std::string etcd_member_label(const EtcdMember& member);

/// Adds the closed links between running members to `status`, and those without a recent probe.
void check_peer_links(const EtcdHealth& etcd, const PeerReports& reports, std::int64_t now,
                      client::PoolStatus& status);

}  // namespace vxs::replication
