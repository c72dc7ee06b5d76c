// The evidence for the pool's checks.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "replication/copies/inventory.hh"
#include "replication/etcd/etcd.hh"
#include "replication/ha/ha_keys.hh"
#include "replication/ha/history_reports.hh"
#include "replication/health/peer_links.hh"
#include "replication/locks/local_locks.hh"
#include "replication/locks/lock_store.hh"
#include "replication/pool/members.hh"
#include "replication/vms/pool_vms.hh"
#include "store/base/result.hh"

namespace vxs::replication {

/// The properties of a host that the other members cannot observe. The host publishes them in
/// `/vxs/store/<host>/health`.
struct HostReport {
  bool lists_vms = true;
  std::int64_t certificate_expiry = 0, ca_expiry = 0;  ///< in Unix seconds; 0 if there is none
  std::string certificate_error{};  ///< why an expiry is unknown, in printable ASCII
  friend bool operator==(const HostReport&, const HostReport&) = default;
};
[[nodiscard]] Transaction host_report_transaction(const std::string& host,
                                                  const HostReport& report);

/// The pool's keys in etcd. The parts may be from different revisions.
struct PoolContents {
  std::vector<Member> members;
  std::vector<PoolStore> stores;
  std::map<std::string, HostReport> host_reports;             ///< the valid ones, by member
  std::map<std::string, std::vector<MemberReport>> standbys;  ///< by HA store
  std::map<std::string, HistoryReports> ha_copies;            ///< by HA store
  PoolLocks locks;
  PeerReports peer_reports;
};
/// Fails only if etcd does.
[[nodiscard]] Result<PoolContents> read_pool_contents(Etcd& etcd);

struct PoolSnapshot {
  std::int64_t time = 0;  ///< in Unix seconds
  Result<PoolContents> contents;
  Result<EtcdHealth> etcd;
  Result<CopySurvey> copies{};
  // The rest describes the machine that took the snapshot, and is available without etcd.
  std::string host;
  bool uses_own_etcd = false;  ///< so the set-up commands and vxenstored-etcd.service do not apply
  HostReport own_report;
  Result<LocalLocks> own_locks;
};

}  // namespace vxs::replication
