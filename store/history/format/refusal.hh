// The domain event for a request that the daemon refused (docs/reference/git-format.md, "Refused
// requests"). Examples:
//
//     refused WRITE /local/domain/1/control/shutdown EACCES
//     refused WRITE /tool/eth0.100/mtu EINVAL
//     refused OMITTED /local/domain/1/data/** unknown ×50
//     refused WRITE /local/domain/1/data/a ENOSPC quota=nodes limit=1000
//     refused TRANSACTION_START ENOSPC quota=transactions limit=10
//     refused RING E2BIG
//
// To produce such an event, pass HistoryWriter::add() a StateRecord whose change is a
// RequestRefused (store/state/state_change.hh). The record needs its own sequence number, and the
// history must already have a commit. The domain need not have been introduced. The result is a
// commit with the tree of its parent, this text in `Domain-Event:`, and the client
// (StateRecord::watcher) in the same trailers as for a change. The daemon skips routine errors and
// limits their rate, with store/state/refusal_limiter.hh.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "store/state/refusal_limiter.hh"

namespace vxs::store {

/// Ends the stored path of an omission, so that the index can find omissions.
inline constexpr std::string_view kOmissionSuffix = "/**";

/// The strings are unescaped. Escape them before printing, because a history may be untrusted.
struct Refusal {
  std::string request;  ///< "WRITE", "MKDIR", "WATCH", ...
  std::string error;    ///< "EACCES", "ENOSPC", "E2BIG", ...
  /// Absolute, or a special path such as "@releaseDomain". Empty if the request has no path. The
  /// daemon truncates a long path, so this may be a prefix of the path in the request. It may be
  /// invalid, and contain any bytes. For an omission, it is the subtree that contains the paths.
  std::string path;
  /// The name as in GET_QUOTA: "nodes", "watches", ... Empty if no quota was exceeded, and
  /// "unknown" if the source does not name the quota.
  std::string quota;
  std::uint32_t limit = 0;  ///< The value of `quota`, or 0 if unknown.
  /// The number of refusals that an omission counts. Otherwise 1, except that version 0.3.0 added
  /// earlier, similar refusals.
  std::uint64_t count = 1;

  /// Returns true if this is no request, but a count of the client's unrecorded refusals.
  [[nodiscard]] bool is_omission() const noexcept { return request == kOmittedRequest; }
  /// Returns true if this is no request, but the start or end of a period with a disabled ring.
  [[nodiscard]] bool is_ring_event() const noexcept { return request == kRingRequest; }
  [[nodiscard]] bool is_denial() const noexcept {
    return quota.empty() && is_permission_error(error);
  }
  /// Returns the path as it appears in the event and in the index.
  [[nodiscard]] std::string stored_path() const;

  friend bool operator==(const Refusal&, const Refusal&) = default;
};

/// Returns the text of the domain event: one line in which all fields are escaped. An empty request
/// or error is written as "unknown", and a path that does not start with '/' or '@' is omitted.
[[nodiscard]] std::string format_refusal(const Refusal& refusal);

/// Returns a phrase such as "ring disabled by the daemon after ...". REQUIRES: is_ring_event().
[[nodiscard]] std::string describe_ring_event(const Refusal& refusal);

/// The inverse of format_refusal(). Returns nullopt for other events and for malformed text.
/// Ignores unknown KEY=VALUE fields.
[[nodiscard]] std::optional<Refusal> parse_refusal(std::string_view domain_event);

}  // namespace vxs::store
