// The input of the life-cycle model: what the history records about one domain instance. Times are
// microseconds since 1970.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "protocol/ids.hh"
#include "protocol/permissions.hh"
#include "store/history/format/op.hh"
#include "store/tree/change.hh"

namespace vxs::diagnosis {

using store::ShutdownReason;

/// The author of a change.
struct Actor {
  DomId domid = 0;
  /// Display name, such as "xl[7963]", "vif-bridge[812]", "dom0 kernel" or "dom5". Not escaped.
  std::string name;
  bool is_daemon = false;    ///< The daemon itself, for example when it cleans up after a domain.
  std::string started_by{};  ///< The Started-By trailer of its connection; empty if unknown.

  friend bool operator==(const Actor& a, const Actor& b) {
    return a.domid == b.domid && a.name == b.name && a.is_daemon == b.is_daemon;
  }
};

/// The time, sequence number and author of a change or domain event.
struct Stamp {
  std::int64_t time_us = 0;
  Seq seq = 0;
  Actor actor;
  /// The change was found by comparing trees, for example in a snapshot. It happened at or before
  /// `time_us`, and its author is unknown.
  bool is_inferred = false;
};

struct NodeChange {
  /// kRemove also removes the descendants, which are not listed.
  store::ChangeKind kind = store::ChangeKind::kWrite;
  std::string path;     ///< Absolute path.
  std::string value{};  ///< For kCreate and kWrite. May be truncated, or a placeholder.
  std::vector<protocol::PermEntry> permissions{};  ///< For kSetPerms.
};

/// The role of a domain in a migration.
enum class Migration : std::uint8_t { kNone, kIncoming, kOutgoing };

/// The VM that a domain belongs to, according to its `vm` node.
struct Identity {
  std::string uuid;  ///< Never a temporary UUID. Empty if unknown.
  Migration migration = Migration::kNone;
};

/// A request, transaction or domain event, or the net result of changes that were not recorded.
struct Record {
  Stamp stamp;
  /// Only changes that classify_node() accepts, in order.
  std::vector<NodeChange> changes{};
  /// An event of the domain `stamp.actor.domid`, such as "shutdown crash". That domain may also be
  /// one that serves this instance.
  std::string domain_event{};
  std::optional<Identity> identity{};  ///< Set if the record wrote the `vm` node.
  /// Set if changes between this time and `stamp` may be missing.
  std::optional<std::int64_t> gap_since_us{};
  bool is_host_reboot = false;
  bool has_expired = false;  ///< It is the net result of expired history.
  bool is_lossy = false;     ///< Even the net result of its gap is unknown, as in a damaged log.
};

/// A previous instance of the same VM.
struct EarlierRun {
  DomId domid = 0;
  Seq start_seq = 0;
  std::int64_t start_us = 0;
  Stamp stopped_at;
  /// kCrash for any crash. Not set if the guest did not stop.
  std::optional<ShutdownReason> shutdown_reason{};
  std::string ending{};   ///< For example "rebooted on request". Not escaped.
  bool is_short = false;  ///< See Lifecycle::is_short_run().
  bool is_saved = false;
};
/// Limits the work for a loop, whose length the guest controls.
inline constexpr std::size_t kMaxShortRuns = 10;

/// Distinguishes a domain from the others that have had its domid.
struct DomainAnchor {
  Seq seq = 0;              ///< A revision at which its domain path existed.
  bool exists_now = false;  ///< At the end of the whole history, whichever revision is examined.
};

/// A disk that another live domain can also write.
struct SharedDisk {
  std::string device;  ///< For example "xvda".
  DomId other_domid = 0;
  std::string other_label, other_device;
};

/// A UUID or a MAC address that another live VM has too.
struct Duplicate {
  std::string identity;  ///< For example "the MAC address 00:16:3e:00:00:01 on br0". Not escaped.
  std::string device;    ///< Empty for a UUID.
  DomId other_domid = 0;
  std::string other_label;
};

struct InstanceHistory {
  DomId domid = 0;
  /// 0 if unknown, in which case permission entries for any incarnation of the domid match.
  Incarnation incarnation = 0;
  std::vector<Record> records;  ///< Oldest first; sequence numbers never decrease. Never empty.
  /// The names of the domains that serve this instance, such as "netvm (dom1)".
  std::map<DomId, std::string> domain_labels;
  /// For this instance and those domains, unless the history lacks their domain paths.
  std::map<DomId, DomainAnchor> anchors;
  std::optional<EarlierRun> previous_run;
  /// The unbroken series of short runs that ended just before this instance, newest first.
  std::vector<EarlierRun> short_runs;
  std::vector<SharedDisk> shared_disks;  ///< At `until_us`.
  std::vector<Duplicate> duplicates;     ///< At `until_us`.
  /// End of the observed period: the current time, or that of the revision being examined.
  std::int64_t until_us = 0;

  // The limits of the source.
  bool has_times = true;            ///< False for a dump.
  bool has_shutdown_events = true;  ///< False if shutdowns may be missing, as in a log.
  bool is_partial = false;          ///< The absence of a node proves nothing.
  bool is_filtered = false;         ///< Any change may be missing. Implies `is_partial`.
  bool has_expired_start = false;   ///< The first record is the state at a boundary.
  std::string scope;                ///< These limits in words. Empty for a complete history.
};

}  // namespace vxs::diagnosis
