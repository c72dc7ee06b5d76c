// The system state, which is the state outside the tree: domains, connections and quotas. It is
// only modified by applying records, with the same function during normal operation and replay. It
// is saved in checkpoints.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>

#include "protocol/ids.hh"
#include "protocol/permissions.hh"
#include "store/state/state_change.hh"
#include "store/state/watch_set.hh"

namespace vxs::store {

/// A value type; not thread-safe. Copies share their watches (see WatchSet).
struct SystemState {
  struct ConnectionState {
    WatchSet watches;
    std::uint64_t next_watch = 0;
    bool ring_disabled = false;
    bool until_enabled = false;  ///< see ConnectionReset
    friend bool operator==(const ConnectionState&, const ConnectionState&) = default;
  };
  struct DomainState {
    Incarnation incarnation = 0;
    std::array<std::uint8_t, 16> handle{};
    std::uint64_t unique_id = 0;
    bool introduced = false;
    ConnectionId connection = 0;  ///< the ring's connection, if introduced
    std::uint64_t gfn = 0;
    std::uint32_t remote_port = 0;
    bool shutdown_seen = false;
    DomId target = kDomIdInvalid;
    std::optional<std::uint32_t> features;        ///< empty: the daemon's default features
    std::map<std::string, std::uint32_t> quotas;  ///< overrides, keyed by GET_QUOTA name
    friend bool operator==(const DomainState&, const DomainState&) = default;
  };

  std::map<DomId, DomainState> domains;
  std::map<ConnectionId, ConnectionState> connections;
  /// Run-time overrides, keyed by GET_QUOTA name.
  std::map<std::string, std::uint32_t> global_quotas;

  /// Applies one change. Returns false, leaving the state unchanged, if the change is inconsistent
  /// with the state (for example an unknown domain or a duplicate watch). That indicates a corrupt
  /// record.
  [[nodiscard]] bool apply(const StateChange& change);
  /// Returns whether the domain instance that `entry` refers to has been removed.
  [[nodiscard]] bool is_dead(const protocol::PermEntry& entry) const noexcept;

  friend bool operator==(const SystemState&, const SystemState&) = default;
};

/// The counterpart of Tree::state_hash(). Equal states have equal hashes, and different states
/// collide only by chance (store/base/hash_combine.hh).
[[nodiscard]] std::uint64_t state_hash(const SystemState& state) noexcept;

}  // namespace vxs::store
