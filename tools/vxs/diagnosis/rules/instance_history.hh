// The input of diagnose(): the recorded Xenstore changes and domain events of one domain instance.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "protocol/ids.hh"
#include "protocol/permissions.hh"

namespace vxs::diagnosis {

/// The author of a change.
struct Actor {
  DomId domid = 0;
  /// Display name, such as "xl[7963]", "vif-bridge[812]", "dom0 kernel" or "dom5". Not escaped.
  std::string name;
  bool is_daemon = false;  ///< The daemon itself, for example when it cleans up after a domain.
};

/// The time, sequence number and author of a change or domain event.
struct Stamp {
  std::int64_t time_us = 0;  ///< Microseconds since 1970.
  Seq seq = 0;
  Actor actor;
};

/// The creation, write, removal or permission change of one node.
struct NodeChange {
  Stamp stamp;
  std::string path;                  ///< Absolute path.
  std::optional<std::string> value;  ///< The new value; nullopt if the node was removed.
  /// True if the change created the node, even if it first removed a node at the same path.
  bool is_new = false;
  std::vector<protocol::PermEntry> permissions;  ///< The new permissions; empty if unknown.
};

/// Whether and how a domain shut down.
enum class Shutdown : std::uint8_t { kNone, kClean, kCrash };

/// The recorded history of one run of a domain.
struct InstanceHistory {
  DomId domid = 0;
  /// 0 if unknown, in which case permission entries for any incarnation of the domid match.
  Incarnation incarnation = 0;
  /// Nodes that an earlier instance of the domid left behind, as they were when this instance
  /// started.
  std::vector<NodeChange> orphaned_nodes;
  std::vector<NodeChange> changes;  ///< Oldest first.

  std::string uuid;  ///< The VM's UUID, never a temporary one; empty if unknown.
  /// The domain was created to receive a migrating VM, and has not become that VM. It is paused
  /// until then, which can take hours.
  bool awaits_migration = false;
  std::optional<Stamp> migrated_in_at;   ///< When the domain became the migrating VM.
  std::optional<Stamp> migrated_out_at;  ///< When the VM left the domain for another one.

  /// Whether the history records domain events. False if the daemon ran without a hypervisor.
  bool has_domain_events = false;
  std::optional<Stamp> introduced_at;
  std::optional<Stamp> shut_down_at;
  Shutdown shutdown_kind = Shutdown::kNone;
  std::string shutdown_reason;  ///< For example "crash" or "poweroff".
  std::optional<Stamp> released_at;
  /// End of the observed period, in microseconds since 1970: the current time, or the time of the
  /// revision being examined.
  std::int64_t until_us = 0;
};

}  // namespace vxs::diagnosis
