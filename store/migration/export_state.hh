// Exports the daemon's state as a C xenstored state stream (conformance H8..H11;
// docs/internals/state-stream.md).
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/path.hh"
#include "store/base/result.hh"
#include "store/migration/live_connection.hh"
#include "store/migration/loss.hh"
#include "store/migration/stream/records.hh"
#include "store/state/system_state.hh"
#include "store/tree/tree.hh"

namespace vxs::store::migration {

struct ExportOptions {
  stream::Version version = stream::Version::k2;
  stream::Global descriptors{};
  DomId store_domid = 0;  ///< The daemon's own domain. Socket clients act as this domain.
  std::uint32_t offered_features = 0;  ///< Default for domains without explicit features.
  /// Features that the reading daemon supports. All other feature bits are cleared.
  std::uint32_t known_features = ~0U;
  /// For version 2: whether to export watch depths. Must be false if the reader is C xenstored,
  /// because 4.22 aborts on a watch with a depth (CVE-2026-79607) and no fixed release is known
  /// yet. If false, watches are exported with unlimited depth.
  bool watch_depths = true;
  /// The reader's `path-max` quota. A guest's watch on a longer path is not exported, because
  /// C xenstored 4.20 exits when it loads one.
  std::size_t path_max = protocol::kGuestPathLimit;
};

struct ExportResult {
  std::string stream;
  std::uint64_t nodes = 0;  ///< Excludes the special nodes.
  std::uint64_t connections = 0;
  std::uint64_t watches = 0;
  std::uint64_t domains = 0;  ///< Number of domain records.
  std::vector<Loss> losses;   ///< State that the stream omits, by connection and domain.
};

/// Serialises the state. Performs no I/O and is not thread-safe.
///
/// `connections` lists the connections to hand over, in the order in which the other daemon should
/// restore them. The domain of each ring must be introduced in `system`. The store domain's ring is
/// always written, without a port if it is not in `connections`. C xenstored before 4.22 creates
/// the node "/" together with that ring, and rejects the record for "/" if the ring is missing.
///
/// From `system`, the stream includes the watches of these connections (in registration order),
/// targets, unique IDs, global quotas, and the features and quotas of each domain that has a ring
/// or owns a node. Permissions of previous domain instances are marked stale, and their nodes
/// are given to the store domain. The stream cannot represent observed shutdowns, disabled rings or
/// generations. The other daemon detects shutdowns and ring violations again.
///
/// Returns an error message if a node or connection does not fit in a record, such as a value
/// longer than 65535 bytes. Client-supplied strings in the message are escaped.
[[nodiscard]] Result<ExportResult> export_state(const Tree& tree, const SystemState& system,
                                                std::span<const LiveConnection> connections,
                                                const ExportOptions& options);

/// Returns the rings recorded in `system`, for an export without a running daemon. They are sorted
/// by connection ID and have no ports or in-flight data.
[[nodiscard]] std::vector<LiveConnection> rings_from_state(const SystemState& system);

}  // namespace vxs::store::migration
