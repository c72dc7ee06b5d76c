// Imports a C xenstored state stream or an oxenstored dump (conformance H8..H12;
// docs/internals/state-stream.md).
#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "store/base/result.hh"
#include "store/migration/live_connection.hh"
#include "store/migration/stream/records.hh"
#include "store/migration/stream/stream_reader.hh"
#include "store/state/system_state.hh"
#include "store/tree/perm_set.hh"
#include "store/tree/tree.hh"

namespace vxs::store::migration {

/// Sanity limits, far above the size of any real daemon's state.
inline constexpr std::size_t kMaxImportedConnections = 1U << 20;
inline constexpr std::size_t kMaxImportedWatches = 1U << 24;
inline constexpr std::size_t kMaxImportedNodes = 1U << 26;
inline constexpr std::size_t kMaxImportNotes = 1000;

/// Returns the quotas that C xenstored has, with their default values.
[[nodiscard]] std::vector<stream::QuotaValue> stock_default_quotas();

struct ImportOptions {
  /// Used as the generation of all nodes, and as the incarnation of domains that have no unique ID
  /// in the stream. Later records get higher sequence numbers. Must not be 0.
  Seq seq = 1;
  DomId store_domid = 0;  ///< The daemon's own domain. Socket clients act as this domain.
  DomId control_domid = 0;
  /// A domain with exactly these features is treated as having the default.
  std::uint32_t offered_features = 0;
  ConnectionId first_connection = 1;  ///< ID of the first imported connection.
  std::set<DomId> live_domains{};     ///< Domains that exist in Xen, if Xen was queried.
  /// Default quota values; a name may appear more than once. C xenstored 4.22 writes every quota,
  /// both globally and for each domain, whether or not it was set explicitly. A global quota with
  /// one of these values is treated as unset, so that the configuration still applies. So is a
  /// per-domain quota with one of these names that equals the global quota.
  std::vector<stream::QuotaValue> default_quotas{};
};

struct ImportResult {
  stream::Version version = stream::Version::k1;
  bool from_oxenstored = false;  ///< The input was an oxenstored dump, not a state stream.
  stream::Global descriptors{};
  /// Domain handles are zero, because the input does not contain them. The guests' event channel
  /// ports and ring frame numbers are also zero, unless the input is an oxenstored dump.
  SystemState system;
  std::vector<LiveConnection> connections;  ///< In stream order.
  std::uint64_t nodes = 0;                  ///< Excludes the special nodes.
  std::uint64_t watches = 0;
  /// Messages that describe what was not imported. At most kMaxImportNotes.
  std::vector<std::string> notes;
};

struct ImportError {
  std::uint64_t record = 0;  ///< 1-based record number, or 0 for the stream header.
  std::uint64_t offset = 0;  ///< Byte offset in the stream.
  std::string message{};     ///< Includes the position. Client-supplied strings are escaped.
};

/// Imports a complete state stream or oxenstored dump into `tree`. On entry, `tree` must have the
/// initial permissions, which are kept for "/" and the special nodes unless the input overrides
/// them. On error, `tree` is unchanged. Performs no I/O and is not thread-safe.
///
/// A domain becomes known if it has a ring, owns a node or has a domain record. A domain in
/// `live_domains` also becomes known through any non-stale permission. Known domains are treated as
/// alive, and as introduced if they have a ring. Permissions for any other domain are marked stale,
/// because a guest can name a domid that never existed. Permissions for dom0, the store domain, the
/// control domain and reserved domids have incarnation 0.
///
/// Nothing that a guest chose causes an error. The following are skipped with a note: watches and
/// nodes that are invalid, too long or duplicates, unsupported quotas, unknown record types,
/// transactions and their nodes, and special nodes other than @introduceDomain and @releaseDomain.
/// A watch whose depth was dropped by C xenstored 4.22 is imported with unlimited depth,
/// also with a note.
///
/// Errors:
/// - any error from StreamReader or DumpReader
/// - a watch or node of an unknown connection, or a node that precedes its parent
/// - a duplicate connection ID, ring or domain record
/// - a ring with an invalid domid
/// - input that exceeds the limits above
[[nodiscard]] Result<ImportResult, ImportError> import_state(std::string_view stream,
                                                             const ImportOptions& options,
                                                             PermTable& perms, Tree& tree);

/// Returns true if `bytes` starts like a migration stream or an oxenstored database.
[[nodiscard]] bool looks_like_saved_state(std::string_view bytes) noexcept;

}  // namespace vxs::store::migration
