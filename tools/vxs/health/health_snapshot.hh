// Collects the state of the daemon, the replicator and their filesystems for `vxs status` and
// `vxs metrics`.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/client/pool_status.hh"
#include "daemon/client/status.hh"
#include "daemon/process/crash_record.hh"
#include "store/base/env.hh"
#include "store/base/result.hh"
#include "store/history/format/damage_report.hh"
#include "store/history/format/missing_periods.hh"
#include "tools/vxs/context/context.hh"
#include "tools/vxs/health/history_reach.hh"
#include "tools/vxs/health/pending_changes.hh"
#include "tools/vxs/health/restart_advice.hh"
#include "tools/vxs/health/usage_format.hh"

namespace vxs::tools {

/// A past event, such as a crash, is a problem for this long after its last occurrence.
inline constexpr std::int64_t kRecentWindowUs = 3'600'000'000;

/// A domain that has exceeded a quota since the daemon started.
struct OverQuotaDomain {
  std::uint64_t domid = 0;
  std::string name;  ///< unescaped; empty if the domain has no name
  std::vector<client::ResourceUsage>
      exceeded_resources;  ///< the resources whose quotas it exceeded
  /// Returns "web1 (dom7)", or "dom7" if the domain has no name.
  [[nodiscard]] std::string label() const;
};

/// A VM whose start has failed, or that has crashed.
struct FailedVm {
  std::string name;       ///< The toolstack's name for it, or "dom7". Not escaped.
  std::string operand;    ///< Names the instance in a command: "dom7@161".
  std::string_view kind;  ///< The name of a diagnosis::Cause.
  bool has_crashed = false;
  std::int64_t time_us = 0;
};

struct FileTotals {
  std::uint64_t count = 0, bytes = 0;
};
/// Returns the number and total size of the regular files in `directory` whose names have the given
/// prefix and suffix. Both are 0 if the directory cannot be read.
[[nodiscard]] FileTotals count_files(const std::string& directory, std::string_view prefix,
                                     std::string_view suffix);
/// Returns the total size in bytes of the packs and the index of a history repository.
[[nodiscard]] std::uint64_t history_disk_usage(const std::string& repository);

struct HealthSnapshot {
  Location location;
  std::int64_t time_us = 0;                            ///< when the snapshot was taken
  Result<client::Status> daemon;                       ///< the status, or why the query failed
  std::optional<client::ReplicatorStatus> replicator;  ///< nullopt if no replicator is running
  std::optional<client::PoolStatus> pool;              ///< nullopt if this host is not in a pool
  std::vector<OverQuotaDomain> over_quota_domains;     ///< most recent first, at most 20
  std::vector<PendingChange> pending_changes;
  Result<std::vector<FailedVm>> failed_vms;  ///< Set by the caller; see find_failed_vms().
  process::CrashRecord crashes;
  process::CrashRecord disconnects;  ///< empty for an HA store, whose clients expect to reconnect
  process::CrashRecord losses;
  std::string saved_state;  ///< the state stream of a failed hot swap, if it awaits an import
  RestartAdvice restart_advice;
  std::vector<store::DamageFinding> history_damage;  ///< oldest first
  std::optional<store::MissingPeriod> history_gap;   ///< The newest unexpected one.
  std::optional<HistoryReach> history_reach;
  /// If set, the directories of the history and the journal must not be accessed, and the fields
  /// that describe them are empty.
  bool is_state_dir_hung = false;
  std::string journal_dir;
  DiskSpace history_space, journal_space;  ///< `total_crashes` is 0 if unknown
  /// An error message for each file or directory that this user may not read. The snapshot is
  /// incomplete if there are any.
  std::vector<Error> permission_errors;
  /// In a snapshot of a host's own store: the HA store, if this host is a member of one.
  std::shared_ptr<const HealthSnapshot> ha_store;

  /// Whether this is the snapshot of an HA store. Its daemon is queried only on the leader.
  [[nodiscard]] bool is_ha_store() const { return replicator && replicator->is_ha_member(); }
  /// Whether this machine is a pool's witness, on which the absence of a daemon is normal.
  [[nodiscard]] bool is_witness() const { return pool && pool->is_witness; }
};
/// Sets `history_damage`, `history_gap` and `history_reach` from the history at `health.location`.
void inspect_history_files(HealthSnapshot& health);
/// Takes a snapshot. If the daemon or the state directory is unresponsive, blocks for a few
/// seconds. Errors: kIo if this user may not read the configuration or query the daemon, so that
/// its state is unknown.
[[nodiscard]] Result<HealthSnapshot> take_health_snapshot(const CommonOptions& common,
                                                          client::Publish publish);

}  // namespace vxs::tools
