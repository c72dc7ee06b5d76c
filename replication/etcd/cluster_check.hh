// Decides whether the configured etcd endpoints belong to one cluster, from the IDs in their
// replies. Separate clusters would each elect a leader for the same store.
//
// Comparing cluster IDs is not enough. etcd derives both IDs from its peer URLs, so all servers
// that were first started with the default settings have the same cluster ID and member ID.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "store/base/result.hh"

namespace vxs::replication {

struct EtcdIdentity {
  std::uint64_t cluster = 0, member = 0;
  friend bool operator==(const EtcdIdentity&, const EtcdIdentity&) = default;
};

/// A cluster is *confirmed* if more than half of the endpoints are distinct members of it. Writes
/// go only to a confirmed cluster. Any two such majorities overlap, so hosts with the same endpoint
/// list cannot write to different clusters, whichever endpoints each of them can reach.
class ClusterCheck {
 public:
  enum class Access : std::uint8_t { kRead, kWrite };

  /// `names` identifies the endpoints in messages. The other functions take indices into it.
  explicit ClusterCheck(std::vector<std::string> names);

  /// Records the identity in a reply, replacing the previous one.
  void record(std::size_t endpoint, EtcdIdentity identity);
  /// Records that an endpoint does not reply. If it is outside a confirmed cluster, its identity is
  /// discarded, because it may predate a restore of that cluster.
  void record_failure(std::size_t endpoint);
  /// Returns whether enough endpoints have replied for check() to be conclusive: one for a read,
  /// and a majority for a write.
  [[nodiscard]] bool has_enough_replies(Access access) const;
  /// Fails with kRejected if the endpoints are not one cluster. Once they have been found to be one
  /// cluster, a minority that disagrees no longer causes a failure, so that one misconfigured
  /// member cannot stop a running store. is_usable() excludes it instead.
  /// REQUIRES: has_enough_replies(access)
  [[nodiscard]] Result<void> check(Access access);
  /// Returns whether the endpoint has replied, and is not outside a confirmed cluster.
  [[nodiscard]] bool is_usable(std::size_t endpoint) const;
  /// Describes two endpoints that contradict each other, or returns "" if there are none.
  [[nodiscard]] std::string conflict() const;

 private:
  [[nodiscard]] std::optional<std::uint64_t> confirmed_cluster() const;
  [[nodiscard]] std::string different_clusters() const;
  [[nodiscard]] std::string repeated_member() const;

  std::vector<std::string> names_;
  std::vector<std::optional<EtcdIdentity>> identities_;
  bool was_consistent_ = false;  ///< check() has seen a confirmed cluster and no conflict
};

}  // namespace vxs::replication
