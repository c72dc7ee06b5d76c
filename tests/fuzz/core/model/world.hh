// The part of the model's state that all connections share.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "daemon/config/quota.hh"
#include "protocol/wire.hh"
#include "tests/fuzz/core/invariant.hh"
#include "tests/support/transactions/oracle.hh"

namespace vxs::fuzz {

using config::Quota;
using protocol::MessageType;
using transactions::Caller;
using transactions::OperationKind;

using Perms = std::vector<protocol::PermEntry>;
using Tree = transactions::test::OracleTree;
/// An error name such as "EACCES", or "=" followed by the payload.
using Reply = transactions::test::OracleReply;

inline const Reply& kOk = transactions::test::kOracleOk;

[[nodiscard]] inline Reply to_reply(bool ok, std::string_view payload) {
  return ok ? Reply("=").append(payload) : Reply(payload.substr(0, payload.size() - 1));
}

struct Operation : transactions::test::OracleRequest {
  /// For DIRECTORY_PART, the bytes that the generation in the reply left for names.
  std::size_t names_capacity = 0;
};

/// The facts outside the daemon that decide what it may do. Host keeps them up to date.
struct Conditions {
  /// The domains that exist in Xen, each with a number that no other domain ever has.
  std::map<DomId, unsigned> boots;
  bool keeps_orphans = false;
  bool has_small_limits = false;  ///< on old versions of the tree, and on unread events
  bool xen_fails_queries = false;
  bool xen_fails_mappings = false;
  bool journal_is_crowded = false;
  bool may_crash = false;
};

/// The event channel port of every domain.
inline constexpr std::uint32_t kStorePort = 1;
/// The limit on a connection's unread events with Conditions::has_small_limits.
inline constexpr std::size_t kSmallEventLimit = 128 * 1024;

/// A domain that the daemon knows. It may already have been destroyed in Xen.
struct Domain {
  Incarnation incarnation = 0;
  unsigned boot = 0;            ///< see Conditions::boots
  ConnectionId connection = 0;  ///< 0 until it is introduced
  DomId target = kDomIdInvalid;
  std::uint32_t features = 15;
  std::map<Quota, std::uint32_t> quotas{};  ///< those that override the global ones
  config::QuotaSettings lowest_quotas{};    ///< that it has had so far
  bool is_known_dead = false;               ///< Xen has told the daemon
  bool is_forgotten = false;                ///< with a lost journal, and not adopted yet
  bool is_released = false;  ///< a toolstack has sent RELEASE, which may not have completed
};

struct Commit {
  Caller author;
  std::vector<Operation> writes;
  /// For a transaction, the nodes in the order of their first access. Empty if that is unknown.
  std::vector<std::string> accessed{};
};

struct Usage {
  std::int64_t nodes = 0;
  std::int64_t bytes = 0;
};

struct World {
  explicit World(const Conditions& outside);

  /// Returns whether `entry` names a domain that has been removed.
  [[nodiscard]] bool is_dead(const protocol::PermEntry& entry) const;
  /// Returns whether the known domain with this domid is the one that exists in Xen.
  [[nodiscard]] bool is_running(DomId domid) const;
  [[nodiscard]] bool is_introduced(DomId domid) const;
  /// Returns whether the known domain with this domid has been destroyed or released.
  [[nodiscard]] bool has_ended(DomId domid) const;
  [[nodiscard]] Caller caller(DomId domid) const;

  /// Returns the correct reply to `operation` on `tree`, if no quota prevents it.
  [[nodiscard]] Reply reply(const Tree& tree, const Caller& caller,
                            const Operation& operation) const;

  [[nodiscard]] std::uint32_t quota(DomId domid, Quota which) const;
  [[nodiscard]] std::size_t memory_limit(DomId domid) const {
    return quota(domid, Quota::kMemory) == 0 ? UINT32_MAX : quota(domid, Quota::kMemory);
  }
  /// Returns whether `value` is above the quota of a guest that has a ring.
  template <typename Integer>
  [[nodiscard]] bool exceeds(DomId domid, Quota which, Integer value) const {
    if (domid == 0 || !is_introduced(domid)) return false;
    return quota(domid, which) != 0 && std::cmp_greater(value, quota(domid, which));
  }
  /// The model does not predict the memory of transactions to the byte. This returns
  /// false only if all traffic so far would fit into the guest's quota several times.
  [[nodiscard]] bool may_lack_memory(DomId domid) const;
  [[nodiscard]] bool any_may_lack_memory() const;
  [[nodiscard]] Usage usage(const Tree& tree, DomId domid) const;
  /// Returns whether a permitted `operation` would exceed the guest's `node-size` or `nodes` quota.
  /// `owned` is the number of its nodes.
  [[nodiscard]] bool exceeds_node_quotas(const Tree& tree, DomId domid, const Operation& operation,
                                         std::int64_t owned) const;

  const Conditions& conditions;
  Tree head;
  std::vector<Commit> commits;  ///< all that led to `head`
  std::map<DomId, Domain> domains;
  config::QuotaSettings global_quotas;
  std::size_t traffic = 0;  ///< see may_lack_memory()
  std::int64_t head_age_us = 0;
};

/// Returns the number of components of an absolute path.
[[nodiscard]] std::int64_t depth_of(std::string_view path);
/// Returns whether `path` is `root` or one of its descendants.
[[nodiscard]] bool is_in_subtree(std::string_view path, std::string_view root);

}  // namespace vxs::fuzz
