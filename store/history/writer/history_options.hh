// Options and statistics of HistoryWriter (history_writer.hh).
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "protocol/ids.hh"
#include "store/base/env.hh"

namespace vxs::store {

struct HistoryOptions {
  std::string repository;  ///< Path of the bare repository. Created with mode 0700 if missing.
  std::string host;        ///< Host name used in author addresses.
  std::string boot_id;     ///< Value of the `Boot:` trailer.
  std::string version;     ///< Written to the repository's description and README.
  /// Path of the daemon's socket. It is stored in the repository until remove_socket_file(), so
  /// that readers can ask the daemon to publish.
  std::string socket{};
  bool sync = true;  ///< Whether to fsync packs before they become visible.
  /// Individual commits allowed per guest and second, measured by record timestamps, with a burst
  /// of one second's worth. Above this rate, or when the history lags (see set_lag()), up to 64
  /// records are squashed into one commit that lists them. 0 disables squashing.
  std::uint32_t squash_rate = 200;
  /// Domains exempt from `squash_rate` and the history quota: the control and store domains,
  /// in that order (conformance item G1).
  std::vector<DomId> exempt_domains{0};
  /// The history quota: the bytes that one guest's commits may add to the packs in a burst (0 for
  /// unlimited) and per day, measured by record timestamps. An over-quota guest's values are stored
  /// as `<omitted>`. The nodes that it creates and removes are aggregated into one commit per
  /// minute, or less often if its quota does not cover that. See history_quota.hh for backends and
  /// for the reserve.
  std::uint64_t guest_burst_bytes = 64U << 20U;
  std::uint64_t guest_bytes_per_day = 64U << 20U;
  /// Size limit of the repository in bytes; 0 for unlimited.
  std::uint64_t max_size = 0;
  /// Maximum age of a change in seconds, at least one hour; 0 for unlimited. Call maintain()
  /// regularly, even while no records arrive.
  std::int64_t max_age_seconds = 0;
  /// Set if records are waiting for disk space, and this writer only serves to delete history.
  bool is_suspended = false;
  /// If not null, replaces the writer's Env for the small files that record an expiry. They must be
  /// written even if that Env refuses writes to keep disk space free.
  Env* expiry_env = nullptr;
  /// Returns the seconds since the Unix epoch. Empty for the system clock.
  std::function<std::int64_t()> clock{};
  /// Returns the seconds since boot. If it is empty, `clock` or else the system's uptime is used.
  std::function<std::int64_t()> uptime{};
  /// Memory limit of the directory cache. Cold directories are evicted and reloaded from the packs.
  /// The cache grows to this size only if the working set needs it (ShadowTree::trim()), and may
  /// exceed it while a commit is written.
  std::size_t cache_bytes = 8U << 20U;
  /// Receives a message for each epoch that is deleted or set aside. May be empty.
  std::function<void(const std::string&)> log_removal{};
  /// Packs larger than this are built in a file under vxenstored/tmp instead of in memory.
  std::size_t pack_bytes = 3U << 20U;
  /// Set when the daemon is waiting for the writer to finish. The writer still publishes, but
  /// leaves new epochs and compaction to the next writer. May be null.
  const std::atomic<bool>* stopping = nullptr;
  /// Redaction rules (redaction.hh): path globs, or protocol::kCredentialsRule.
  std::vector<std::string> redact{};
  /// HistoryWriter::added_rules() of an earlier writer, in case this repository lacks some.
  std::string added_rules{};
  /// Whether to write the watch log. Set it only if the records include all changes to watches.
  bool record_watches = false;
};

struct HistoryStats {
  std::uint64_t commits = 0, conflicts = 0, objects = 0, bytes = 0;
  std::uint64_t squashed = 0;               ///< Records that share a commit with other records.
  std::uint64_t packs = 0;                  ///< Packs in use, excluding superseded ones.
  std::uint64_t cache_bytes = 0;            ///< Current usage of HistoryOptions::cache_bytes.
  std::vector<DomId> over_quota_domains{};  ///< Guests whose values are currently omitted.
};

}  // namespace vxs::store
