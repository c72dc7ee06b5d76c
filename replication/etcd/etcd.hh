// The subset of the etcd v3 API that the pool uses: range reads, guarded transactions and the state
// of the cluster. grpc/client.hh implements it; the tests use an in-memory fake.
#pragma once

#include <algorithm>
#include <cassert>
#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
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

/// A condition of a transaction.
struct Guard {
  std::string key;
  /// The key must have been last modified at this revision. 0 requires that it does not exist.
  std::int64_t revision = 0;
  /// If not empty, the key must also have this value. etcd reuses revisions after it has been
  /// restored from a backup.
  std::string value{};
};

/// An update that is applied atomically, and only if all of its guards hold. It must not put a key
/// twice, or both delete and put it. See also kMaxOperations.
struct Transaction {
  std::vector<Guard> guards{};
  std::vector<std::string> deleted_keys{};
  std::vector<std::string> deleted_prefixes{};
  struct Put {
    std::string key, value;
  };
  std::vector<Put> puts{};
};
struct CommitResult {
  enum class Outcome : std::uint8_t {
    kCommitted,
    kGuardFailed,  ///< a guard does not hold; nothing was changed
    kUnknown,  ///< timeout or error; the transaction may have been applied, or may be applied later
  } outcome = Outcome::kUnknown;
  std::int64_t revision = 0;  ///< for kCommitted: the revision of the transaction
  std::string error{};        ///< for kUnknown: the error from etcd or the network
  std::uint64_t cluster = 0;  ///< for kCommitted: the ID of the cluster
  int error_code = 0;         ///< for kUnknown: see Etcd
};

/// etcd's default limit on the operations in one transaction, and separately on its comparisons. A
/// guard with a value needs two comparisons.
inline constexpr std::size_t kMaxOperations = 128;
inline constexpr std::size_t kMaxReadsPerBatch = kMaxOperations;

/// A server of the etcd cluster, which need not be a host of the pool.
struct EtcdMember {
  std::uint64_t id = 0;
  std::string name{};                    ///< empty until the member has started for the first time
  std::vector<std::string> urls{};       ///< for clients; empty as long as `name` is
  bool is_learner = false;               ///< a learner neither votes nor serves clients
  std::vector<std::string> peer_urls{};  ///< for the other members
  friend bool operator==(const EtcdMember&, const EtcdMember&) = default;
};
struct EtcdMembership {
  std::uint64_t cluster = 0;
  std::vector<EtcdMember> members{};  ///< sorted by ID
  friend bool operator==(const EtcdMembership&, const EtcdMembership&) = default;
};

/// The state of one member, as seen from this host.
struct EtcdMemberHealth {
  EtcdMember member;
  /// Why the member cannot be reached or has no leader. If set, only `is_running` is known.
  std::string error{};
  std::uint64_t database_bytes = 0;
  std::uint64_t quota_bytes = 0;  ///< etcd rejects all writes when a database reaches this size
  std::string size_error{};       ///< why the two sizes are unknown; empty if they are known
  /// When the server's certificate expires, in Unix seconds. Unset without TLS.
  std::optional<std::int64_t> certificate_expiry{};
  /// Whether its server has responded, even if only with an expired certificate.
  bool is_running = false;
};
/// Whether one member can connect to the peer port of another, by their IDs in that order.
using PeerLinks = std::map<std::pair<std::uint64_t, std::uint64_t>, bool>;
struct EtcdHealth {
  std::vector<EtcdMemberHealth> members{};
  std::vector<std::string> alarms{};  ///< "NOSPACE" or "CORRUPT", each at most once
  std::string alarms_error{};         ///< why the alarms are unknown; empty if they are known
  std::string endpoint_conflict{};    ///< why the endpoints are not one cluster; empty if they are
  std::string cache_error{};  ///< why the discovered endpoints are not saved; empty if they are
  PeerLinks peer_links{};     ///< from the members on this machine to the others that are running
};

/// One server's reply to a probe.
struct EtcdReply {
  std::string url;
  std::uint64_t member = 0, cluster = 0;
  bool is_separate = false;  ///< it is not part of the cluster that the client uses

  [[nodiscard]] bool is_from(const EtcdMember& server) const {
    // Members may share the URL of a load balancer, so only the ID shows that one is present.
    if (server.id != 0 && !is_separate) return member == server.id;
    return member == server.id || std::ranges::count(server.urls, url) > 0;
  }
};

/// A connection to an etcd cluster. All calls block. Errors are messages for the user. The
/// Error::code of a failed call is ECONNREFUSED, ETIMEDOUT, EHOSTDOWN (the member cannot serve),
/// EACCES, ENOSPC (the database is full) or 0.
class Etcd {
 public:
  virtual ~Etcd() = default;
  /// Performs a linearizable read, which sees every transaction committed before the call.
  [[nodiscard]] virtual Result<Page> read(const ReadRequest& query) = 0;
  /// Performs up to kMaxReadsPerBatch reads and returns one page for each. The gRPC client sends
  /// them in a single request, so they see the same revision.
  [[nodiscard]] virtual Result<std::vector<Page>> read_batch(std::span<const ReadRequest> queries) {
    std::vector<Page> pages;
    for (const ReadRequest& query : queries) {
      Page page = VXS_TRY(read(query));
      pages.push_back(std::move(page));
    }
    return pages;
  }
  [[nodiscard]] virtual CommitResult commit(const Transaction& transaction) = 0;
  /// Returns the members of the cluster. The list is at least as recent as the preceding read.
  [[nodiscard]] virtual Result<EtcdMembership> membership() = 0;
  /// Contacts every member, which can take seconds. Needs no quorum and no root role. Fails if no
  /// endpoint can be used.
  [[nodiscard]] virtual Result<EtcdHealth> health() = 0;
  /// Returns the recent replies of the endpoints and of `servers`, which serve no other call. Needs
  /// no quorum. Waits for a silent server only once, for a second or so.
  [[nodiscard]] virtual std::vector<EtcdReply> probe(const std::vector<EtcdMember>& /*servers*/) {
    return {};
  }
};

/// Returns the smallest key that sorts after all keys starting with `prefix`.
/// REQUIRES: `prefix` is not empty and its last byte is not 0xff.
[[nodiscard]] inline std::string end_of_prefix(std::string_view prefix) {
  assert(!prefix.empty() && prefix.back() != '\xff');
  std::string end(prefix);
  ++end.back();
  return end;
}

[[nodiscard]] inline ReadRequest prefix_request(std::string_view prefix) {
  return {.from = std::string(prefix), .to = end_of_prefix(prefix)};
}

}  // namespace vxs::replication
