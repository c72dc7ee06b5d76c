// Detects that etcd has lost data of an HA store, and decides how to recover it. See
// docs/explanation/replication.md, "Restoring etcd from a backup".
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "replication/ha/ha_keys.hh"
#include "replication/pool/lineage.hh"

namespace vxs::replication {

/// Compares etcd with the newest state that this host has witnessed. Returns the evidence that etcd
/// was wiped or restored from a backup, or "" if there is none or a recovery already covers it.
[[nodiscard]] std::string detect_rollback(const StoreState& etcd, const Lineage& witnessed);

/// Describes the writes of `witnessed` that a recovery has left out of `current`, or returns "".
[[nodiscard]] std::string describe_discarded(const Lineage& witnessed, const Lineage& current);

struct RecoveryPlan {
  /// The host whose journal has every acknowledged change. Empty if there is no such host, or if a
  /// member has not reported yet.
  std::string source;
  std::string advice;  ///< names the host with the newest data, and the administrator's options
};
/// Reports that do not acknowledge the leader key are ignored.
/// REQUIRES: the state of `etcd.key` is kRecovering.
[[nodiscard]] RecoveryPlan plan_recovery(std::string_view store, const StoreState& etcd,
                                         std::vector<MemberReport> reports);

}  // namespace vxs::replication
