// Changes to the system state, which is the state outside the tree that a restarted daemon must
// restore: domains, rings, watches and quotas. Each change is stored as one StateRecord and applied
// by SystemState::apply() (store/state/system_state.hh).
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string_view>
#include <variant>

#include "protocol/ids.hh"

namespace vxs::store {

/// Returns true if `path` starts with '/' or '@' and contains no NUL, as a watch's path must.
[[nodiscard]] inline bool is_watch_path(std::string_view path) noexcept {
  return !path.empty() && (path.front() == '/' || path.front() == '@') &&
         path.find('\0') == std::string_view::npos;
}

/// A watch was registered. Keyed by (connection, path, token).
struct WatchAdded {
  ConnectionId connection = 0;
  std::string_view path{};  ///< canonical
  std::string_view token{};
  std::optional<std::uint32_t> depth{};
  bool relative = false;  ///< events omit the /local/domain/<id>/ prefix (D3)
  friend bool operator==(const WatchAdded&, const WatchAdded&) = default;
};

struct WatchRemoved {
  ConnectionId connection = 0;
  std::string_view path{};
  std::string_view token{};
  friend bool operator==(const WatchRemoved&, const WatchRemoved&) = default;
};

/// Removes all watches of the connection and aborts its transactions. Caused by RESET_WATCHES, a
/// repeated INTRODUCE, or disabling the ring.
struct ConnectionReset {
  ConnectionId connection = 0;
  bool ring_disabled = false;  ///< ignore the ring (A17) until a reset clears this flag
  bool until_enabled = false;  ///< with `ring_disabled`: the domain cannot reset the ring itself
  friend bool operator==(const ConnectionReset&, const ConnectionReset&) = default;
};

/// A domain's ring was introduced. A repeated INTRODUCE keeps the same connection.
struct DomainIntroduced {
  DomId domid = 0;
  Incarnation incarnation = 0;
  ConnectionId connection = 0;
  std::uint64_t gfn = 0;  ///< as passed to INTRODUCE; not used for mapping (A22)
  std::uint32_t remote_port = 0;
  std::array<std::uint8_t, 16> handle{};  ///< the domain's UUID, for the history
  friend bool operator==(const DomainIntroduced&, const DomainIntroduced&) = default;
};

/// The daemon encountered a new domain instance through SET_PERMS, a quota or feature request, or
/// INTRODUCE (F1). The fields distinguish it from later instances with the same domid. It replaces
/// any previous instance.
struct DomainDiscovered {
  DomId domid = 0;
  Incarnation incarnation = 0;            ///< assigned by the daemon; never 0 for a guest
  std::array<std::uint8_t, 16> handle{};  ///< the domain's UUID
  std::uint64_t unique_id = 0;            ///< assigned by Xen; 0 if unknown
  friend bool operator==(const DomainDiscovered&, const DomainDiscovered&) = default;
};

/// The domain was released, was destroyed or is unknown to Xen. All state of that instance is
/// discarded.
struct DomainRemoved {
  DomId domid = 0;
  friend bool operator==(const DomainRemoved&, const DomainRemoved&) = default;
};

/// The domain's shutdown was detected and reported (F7), or RESUME cleared the flag (F13).
struct DomainShutdown {
  DomId domid = 0;
  bool seen = false;
  /// Xen's SHUTDOWN_* code, for the history. Empty if `seen` is false or the reason is unknown.
  std::optional<std::uint8_t> reason{};
  friend bool operator==(const DomainShutdown&, const DomainShutdown&) = default;
};

/// SET_TARGET gave `domid` the access rights of `target`.
struct DomainTarget {
  DomId domid = 0;
  DomId target = kDomIdInvalid;
  friend bool operator==(const DomainTarget&, const DomainTarget&) = default;
};

/// SET_FEATURE set the ring features that are offered to the domain.
struct DomainFeatures {
  DomId domid = 0;
  std::uint32_t features = 0;
  friend bool operator==(const DomainFeatures&, const DomainFeatures&) = default;
};

/// A per-domain or global quota was changed by SET_QUOTA, CONTROL quota set or a configuration
/// reload.
struct QuotaSet {
  std::optional<DomId> domid{};  ///< empty for the global value
  std::string_view name{};       ///< the name used by GET_QUOTA
  std::uint32_t value = 0;       ///< 0 means unlimited
  /// True if `value` comes from the configuration. This discards any run-time override. The value
  /// itself is not stored in the state, because the configuration is read at every start.
  bool configured = false;
  friend bool operator==(const QuotaSet&, const QuotaSet&) = default;
};

/// A guest's request was refused because of a permission or a quota. This is evidence for the
/// history and does not change the system state. store/history/format/refusal.hh describes the
/// fields and the resulting domain event.
struct RequestRefused {
  DomId domid = 0;
  Incarnation incarnation = 0;  ///< 0 if unknown
  std::string_view request{};   ///< such as "WRITE"; not empty
  std::string_view error{};     ///< such as "EACCES"; not empty
  std::string_view path{};
  std::string_view quota{};
  std::uint32_t limit = 0;
  std::uint64_t count = 1;  ///< not 0
  friend bool operator==(const RequestRefused&, const RequestRefused&) = default;
};

using StateChange = std::variant<WatchAdded, WatchRemoved, ConnectionReset, DomainDiscovered,
                                 DomainIntroduced, DomainRemoved, DomainShutdown, DomainTarget,
                                 DomainFeatures, QuotaSet, RequestRefused>;

}  // namespace vxs::store
