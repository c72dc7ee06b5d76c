// The subset of the etcd v3 API that the replicator uses: range reads, transactions guarded by the
// revision of one key, and compaction. client.hh implements it over gRPC; the tests use an
// in-memory fake.
#pragma once

#include <cassert>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "store/base/result.hh"

namespace vxs::replication {

struct KeyValue {
  std::string key, value;
  std::int64_t revision = 0;  ///< etcd revision that last modified the key; revisions start at 1
};

struct ReadRequest {
  std::string from;           ///< first key of the range
  std::string to{};           ///< end of the range (exclusive); empty to read only `from`
  std::int64_t limit = 0;     ///< maximum number of keys to return; 0 for no limit
  std::int64_t revision = 0;  ///< revision to read at; 0 for the latest
  bool keys_only = false;     ///< omit the values
};
/// The reply to a ReadRequest.
struct Page {
  std::vector<KeyValue> keys;  ///< sorted by key
  bool more = false;           ///< the range has more keys than the limit allowed
  std::int64_t revision = 0;   ///< the current revision of the cluster
  std::uint64_t cluster = 0;   ///< the ID of the cluster
};

/// A conditional update that is applied atomically.
struct Transaction {
  std::string guard;  ///< the key whose revision is compared
  /// The transaction is applied only if `guard` was last modified at this revision. 0 requires that
  /// the key does not exist.
  std::int64_t guard_revision = 0;
  /// Keys with any of these prefixes are deleted before the puts are applied.
  std::vector<std::string> deleted_prefixes;
  struct Put {
    std::string key, value;
  };
  std::vector<Put> puts;
  /// If not empty, `guard` must also have this value. etcd reuses revisions after it has been
  /// restored from a backup.
  std::string guard_value{};
};
struct CommitResult {
  enum class Outcome : std::uint8_t {
    kCommitted,
    kGuardFailed,  ///< the guard has a different revision; nothing was changed
    kUnknown,  ///< timeout or error; the transaction may have been applied, or may be applied later
  } outcome = Outcome::kUnknown;
  std::int64_t revision = 0;  ///< for kCommitted: the revision of the transaction
  std::string error{};        ///< for kUnknown: the error from etcd or the network
  std::uint64_t cluster = 0;  ///< for kCommitted: the ID of the cluster
};

/// etcd's default limit on the operations in one transaction.
inline constexpr std::size_t kMaxReadsPerBatch = 128;

/// Conditions that do not make calls fail yet, but need an administrator.
struct EtcdHealth {
  /// Size of the database of the member in use. Unset until that member has reported it; some
  /// versions of etcd report it only to the root user.
  std::optional<std::uint64_t> database_bytes;
  std::uint64_t quota_bytes = 0;  ///< etcd rejects all writes when its database reaches this size
  std::string endpoint_conflict;  ///< why the endpoints are not one cluster; empty if they are
};

/// A connection to an etcd cluster. All calls except health() block. Errors are messages for the
/// user.
class Etcd {
 public:
  virtual ~Etcd() = default;
  /// Performs a linearizable read, which sees every transaction committed before the call.
  [[nodiscard]] virtual Result<Page> read(const ReadRequest& query) = 0;
  /// Performs up to kMaxReadsPerBatch reads and returns one page for each. The gRPC client sends
  /// them in a single request.
  [[nodiscard]] virtual Result<std::vector<Page>> read_batch(std::span<const ReadRequest> queries) {
    std::vector<Page> pages;
    for (const ReadRequest& query : queries) {
      Page page = VXS_TRY(read(query));
      pages.push_back(std::move(page));
    }
    return pages;
  }
  [[nodiscard]] virtual CommitResult commit(const Transaction& transaction) = 0;
  /// Discards the history of all keys before `revision`.
  [[nodiscard]] virtual Result<void> compact(std::int64_t revision) = 0;
  /// Returns the latest findings without blocking. Regular calls keep them up to date.
  [[nodiscard]] virtual EtcdHealth health() { return {}; }
};

/// Returns the smallest key that sorts after all keys starting with `prefix`.
/// REQUIRES: `prefix` is not empty and its last byte is not 0xff.
[[nodiscard]] inline std::string end_of_prefix(std::string_view prefix) {
  assert(!prefix.empty() && prefix.back() != '\xff');
  std::string end(prefix);
  ++end.back();
  return end;
}

}  // namespace vxs::replication
