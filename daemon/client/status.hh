// The status that the daemon and the replicator report to `vxs status` and `vxs metrics`.
//
// Both are transferred as "key: value" lines. The reader may be older or newer than the writer, so
// every field is optional: it is nullopt if its line is missing or malformed. The writer also omits
// the fields that do not apply. Times are wall-clock microseconds since 1970.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "protocol/ids.hh"

namespace vxs::client {

/// The CONTROL command whose reply is a Status. It takes no arguments.
inline constexpr const char* kStatusCommand = "vxs-status";

/// Keys and values in the order of the text.
using StatusLines = std::vector<std::pair<std::string, std::string>>;

// A state that only a newer daemon defines is parsed as kUnknown.
enum class JournalState : std::uint8_t { kUnknown, kOk, kFailing };
enum class SupervisorState : std::uint8_t {
  kUnknown,
  kRunning,
  kNone,      ///< Connections should be preserved, but no supervisor is running.
  kDisabled,  ///< preserve-connections is off.
};
enum class RingState : std::uint8_t {
  kUnknown,
  kOk,
  kDisabled,    ///< The domain violated the ring protocol.
  kUnattached,  ///< The daemon cannot attach the ring.
};
enum class HistoryState : std::uint8_t {
  kUnknown,
  kOk,
  kStalled,      ///< Records are waiting, and the history has not advanced for 30 s.
  kSuspended,    ///< Disk space is low.
  kFailing,      ///< Writes fail.
  kCrashed,      ///< The history process keeps terminating.
  kUnavailable,  ///< Enabled in the configuration, but not started.
  kOff,
};
[[nodiscard]] std::string_view to_text(JournalState state);
[[nodiscard]] std::string_view to_text(SupervisorState state);
[[nodiscard]] std::string_view to_text(RingState state);
[[nodiscard]] std::string_view to_text(HistoryState state);

struct DomainList {
  std::vector<DomId> domids;
  std::uint64_t omitted = 0;  ///< The number of further domains that the text did not name.
  friend bool operator==(const DomainList&, const DomainList&) = default;
};
/// Returns "dom5 dom7", "dom5 dom7 and 3 more" or "none". Names at most 20 domains, because a reply
/// has a size limit.
[[nodiscard]] std::string to_text(const DomainList& list);

/// The daemon's status. Counters start at zero in each daemon process.
struct Status {
  /// A kind of event loss. The details describe its latest occurrence, if `count` is not 0.
  /// Incidents survive a restart.
  struct Incident {
    std::optional<std::uint64_t> count;
    std::optional<std::int64_t> time_us;
    std::optional<DomId> domid;
    /// Describes the watching client, for example "dom0 connection 7 (pid 123 xl)".
    std::optional<std::string> watcher;
    friend bool operator==(const Incident&, const Incident&) = default;
  };
  /// The ring of the control domain or the store domain. The details are set unless it is served.
  struct HostRing {
    std::optional<RingState> state;
    std::optional<DomId> domid;
    std::optional<std::int64_t> time_us;
    std::optional<std::string> cause;
    friend bool operator==(const HostRing&, const HostRing&) = default;
  };
  /// Running guests whose rings could not be attached after a restart.
  struct UnservedRings {
    std::optional<std::uint64_t> count;
    std::optional<DomainList> domains;
    /// `time_us` and `cause` describe the outage of the first domain in the list.
    std::optional<std::int64_t> time_us;
    std::optional<std::string> cause;
    friend bool operator==(const UnservedRings&, const UnservedRings&) = default;
  };
  /// Only `state` is set if it is kUnavailable or kOff.
  struct History {
    std::optional<HistoryState> state;
    std::optional<std::uint64_t> pid;  ///< The history process, while one is running.
    std::optional<std::string> repository;
    std::optional<std::string> confinement;  ///< Like Status::confinement, for the history process.
    std::optional<Seq> seq;                  ///< The newest record that is durable in the history.
    std::optional<std::uint64_t> lag;        ///< Journal records that are not yet in the history.
    std::optional<double> lag_seconds;       ///< How long the oldest of them has been waiting.
    std::optional<std::uint64_t> commits, packs;
    std::optional<DomainList> over_quota_domains;
    std::optional<std::uint64_t> min_free_bytes;  ///< keep-free
    /// The progress of a redaction, while one is running.
    std::optional<std::uint64_t> redact_written_bytes, redact_total_bytes;
    friend bool operator==(const History&, const History&) = default;
  };

  // The process.
  std::optional<std::string> version;  ///< Every vxenstored reports it.
  std::optional<std::uint64_t> pid;
  std::optional<std::string> boot_id;
  std::optional<std::uint64_t> restarts;  ///< Including live updates.
  std::optional<SupervisorState> supervisor;
  std::optional<std::uint64_t> supervisor_pid;
  /// The mechanisms in effect (confinement::Status::to_text()). Empty if there are none.
  std::optional<std::string> confinement;
  std::optional<std::string> state_dir;
  std::optional<std::string> trace_file;  ///< Empty if tracing is off.
  std::optional<std::uint64_t> trace_lines_lost;
  std::optional<std::uint64_t> poison_requests;    ///< The number of saved requests.
  std::optional<std::string> poison_request_file;  ///< The newest one.

  // The journal.
  std::optional<Seq> seq, durable_seq;
  std::optional<JournalState> journal;
  std::optional<std::string> journal_dir;
  std::optional<std::uint64_t> journal_bytes, journal_limit_bytes;
  /// The part of the journal that the supervisor holds in memory, because `journal_dir` is full.
  std::optional<std::uint64_t> journal_overflow_bytes;
  std::optional<std::string> durability;           ///< As in the configuration.
  std::optional<std::int64_t> lease_remaining_ms;  ///< Only with quorum durability.

  // The store and its clients.
  std::optional<std::uint64_t> connections, watches, transactions;
  std::optional<std::uint64_t> nodes, tree_bytes, snapshot_bytes;
  std::optional<std::uint64_t> requests, commits, merges, conflicts;
  std::optional<std::uint64_t> failed_requests;  ///< All error replies, including ENOENT.
  /// The requests of guests that failed because of a permission or a quota.
  std::optional<std::uint64_t> refused_requests;
  std::optional<std::uint64_t> rejected_writes, delayed_writes;
  std::optional<DomainList> quota_exceeded_domains;  ///< Most recent first.

  // Watch events.
  std::optional<std::uint64_t> events, expired_events, dropped_events, coalesced_events;
  Incident missed_events;        ///< Lost by a dom0 client; `domid` is the watcher's domain.
  Incident guest_missed_events;  ///< Lost by guest `domid`, although it was reading its ring.
  Incident event_floods;         ///< Guest `domid` flooded another domain's watcher.

  // Rings. Not set without Xen.
  HostRing host_ring;
  UnservedRings unserved_rings;
  /// Guests whose rings are disabled because they caused crashes of the daemon.
  std::optional<DomainList> disabled_guests;
  std::optional<std::uint64_t> rings, ring_limit, free_ring_slots;

  History history;

  StatusLines other_lines;  ///< The unknown, malformed and repeated lines.
  friend bool operator==(const Status&, const Status&) = default;
};

/// Returns the file to which the replicator writes its status every second. `run_directory` holds
/// the store's socket.
[[nodiscard]] std::string replicator_status_path(const std::string& run_directory);

struct ReplicatorStatus {
  static constexpr const char* kEtcdOk = "ok";
  static constexpr const char *kLeader = "leader", *kStandby = "standby", *kMirror = "mirror";

  /// Set, in place of all fields except `role`, if the replicator has exited or the file is stale.
  std::optional<std::string> error;
  std::optional<std::string> role;    ///< kLeader or kStandby for an HA store, otherwise kMirror.
  std::optional<std::string> etcd;    ///< kEtcdOk, or the reason why etcd is unavailable.
  std::optional<std::string> leader;  ///< The host in the newest leader key.
  /// HA store: set while `leader` is not known to be serving, to the duration of that state.
  std::optional<double> no_leader_seconds;
  /// HA store: "yes" while the clients on this host fail to reach `leader`.
  std::optional<std::string> leader_unreachable;
  std::optional<std::string> obstacle;  ///< HA store: why this host cannot become the leader.
  std::optional<std::uint64_t> term;
  std::optional<Seq> seq;  ///< The newest record in etcd.
  std::optional<std::int64_t> lease_remaining_ms;
  /// Age of the state in etcd. On a standby, this is the age of the last heartbeat that it has
  /// seen. The text has one decimal, as for the latencies.
  std::optional<double> lag_seconds;
  std::optional<std::string> throttled;  ///< "yes" while a mirror has exhausted its byte budget.
  std::optional<double> txn_latency_mean_ms, txn_latency_max_ms;  ///< Since the last update.
  std::optional<std::uint64_t> failovers;
  std::optional<std::string> errors;  ///< Counts by cause. Empty if there were none.
  std::optional<std::uint64_t> etcd_database_bytes, etcd_quota_bytes;
  std::optional<std::string> etcd_conflict;  ///< Why the endpoints are not one cluster.
  /// Records that are missing from etcd. The reader computes it from the daemon's Status::seq.
  std::optional<std::uint64_t> lag_records;

  StatusLines other_lines;  ///< The unknown, malformed and repeated lines.

  [[nodiscard]] bool is_ha_member() const { return role == kLeader || role == kStandby; }
  /// Whether the replicator is running and knows a host that serves the HA store.
  [[nodiscard]] bool has_leader() const { return is_ha_member() && !error && !no_leader_seconds; }
  /// Whether this host serves the HA store.
  [[nodiscard]] bool is_serving() const { return has_leader() && role == kLeader; }
  friend bool operator==(const ReplicatorStatus&, const ReplicatorStatus&) = default;
};

/// Returns a line for each field that is set, followed by `other_lines`.
[[nodiscard]] StatusLines to_lines(const Status& status);
[[nodiscard]] StatusLines to_lines(const ReplicatorStatus& status);

[[nodiscard]] std::string to_text(const StatusLines& lines);
[[nodiscard]] std::string to_text(const Status& status);
[[nodiscard]] std::string to_text(const ReplicatorStatus& status);

/// Ignores lines that are not of the form "key: value". If a key is repeated, the first value wins.
[[nodiscard]] Status parse_status(std::string_view text);
[[nodiscard]] ReplicatorStatus parse_replicator_status(std::string_view text);

/// Returns the replicator's status, or nullopt if no replicator is running for the store at
/// `socket`.
[[nodiscard]] std::optional<ReplicatorStatus> read_replicator_status(const std::string& socket);

}  // namespace vxs::client
