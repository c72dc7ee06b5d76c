// Quota checks for guest requests that modify the tree (conformance G1..G4, G6, E9, E10).
#pragma once

#include <cstdint>
#include <optional>
#include <span>

#include "protocol/error.hh"
#include "store/tree/change.hh"
#include "store/tree/tree.hh"
#include "transactions/node_usage.hh"
#include "transactions/rights.hh"

namespace vxs::transactions {

/// The resources that these quotas limit.
enum class Resource : std::uint8_t {
  kNodes,
  kNodeSize,
  kTransactionNodes,
  kTransactionRequests,
  kMemory
};

/// The interface to a caller's quotas and current usage. Limits are inclusive (G2), and 0 means
/// unlimited. Callers that are exempt from quotas (G1) have no Limits object.
class Limits {
 public:
  virtual ~Limits() = default;
  [[nodiscard]] virtual std::uint64_t nodes() const noexcept = 0;
  [[nodiscard]] virtual std::uint64_t node_size() const noexcept = 0;
  [[nodiscard]] virtual std::uint64_t transaction_nodes() const noexcept = 0;
  [[nodiscard]] virtual std::uint64_t transaction_requests() const noexcept = 0;
  /// The number of nodes that the caller owns in the head.
  [[nodiscard]] virtual std::uint64_t nodes_owned() const noexcept = 0;
  /// Returns true if `bytes` more bytes can be charged to `owner`, which may be another domain.
  [[nodiscard]] virtual bool has_memory(const Owner& owner, std::uint64_t bytes) const noexcept = 0;
  /// Adds `bytes` to the memory that the caller's open transactions use.
  virtual void charge_transaction(std::uint64_t bytes) = 0;
  /// Records the usage of a per-request or per-transaction resource, to track its peak.
  virtual void record_peak(Resource resource, std::uint64_t value) noexcept = 0;
  /// Records that a quota was exceeded. For kMemory, `owner` is the domain that would have been
  /// charged; otherwise it is the caller.
  virtual void record_exceeded(Resource resource, const Owner& owner) = 0;
};

/// Checks the changes of one request, evaluated on `tree`, against the quotas. `pending` is the
/// usage from the earlier requests of the transaction, or nullptr outside a transaction. Removing
/// nodes and shrinking values is always allowed (G4).
///
/// Returns nullopt if the request is allowed, kNospc if it exceeds the node-size or nodes quota,
/// and kNomem if it exceeds an owner's memory quota. Memory is not checked inside a transaction,
/// where the branch charges the caller instead.
[[nodiscard]] std::optional<protocol::ErrorCode> check_request_limits(
    Limits& limits, const Caller& caller, const store::Tree& tree,
    std::span<const store::Change> changes, const NodeUsage* pending);

/// Checks all changes of a transaction against the quotas when they are merged into a `head` that
/// is newer than the transaction's base (B13). Takes O(changes) time. Returns nullopt if they are
/// allowed, kNospc for the node-size or nodes quota, or kNomem as in check_other_owners_memory().
[[nodiscard]] std::optional<protocol::ErrorCode> check_merge_limits(
    Limits& limits, const Caller& caller, store::Tree head, std::span<const store::Change> changes);

/// Returns kNomem if a transaction's usage `delta` would push another domain over its memory quota
/// (G6). This is checked at commit, because only the caller is charged while the transaction is
/// open.
[[nodiscard]] std::optional<protocol::ErrorCode> check_other_owners_memory(Limits& limits,
                                                                           const Caller& caller,
                                                                           const NodeUsage& delta);

/// Returns true if a transaction's usage `delta` would push the caller over its nodes quota (B13).
[[nodiscard]] bool exceeds_node_quota(const Limits& limits, const Caller& caller,
                                      const NodeUsage& delta) noexcept;

}  // namespace vxs::transactions
