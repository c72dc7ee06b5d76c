// Tracks the number and the total size of the nodes that each domain owns (conformance G3, G6,
// G10). The counts are updated incrementally, in time proportional to the size of each change.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <span>
#include <string_view>

#include "protocol/ids.hh"
#include "store/tree/change.hh"
#include "store/tree/tree.hh"

namespace vxs::transactions {

/// The domain instance that owns a node, taken from the first entry of its permission list.
struct Owner {
  DomId domid = 0;
  Incarnation incarnation = 0;
  friend auto operator<=>(const Owner&, const Owner&) = default;
};
[[nodiscard]] Owner owner_of(const store::PermSet& perms) noexcept;

/// Returns the size that the node-size quota limits (conformance section G). `perms` is the number
/// of permission entries and `value` the length of the value. Unlike in C xenstored, the children's
/// names do not count: each is charged to the child's owner, as part of its path.
[[nodiscard]] constexpr std::size_t node_size(std::size_t perms, std::size_t value) noexcept {
  return 16 + 8 * perms + value;
}
[[nodiscard]] std::size_t node_size(const store::Node& node) noexcept;

/// Converts tree changes into per-owner usage deltas, which subclasses receive through adjust().
/// Special nodes are not charged to any owner.
class NodeLedger {
 public:
  virtual ~NodeLedger() = default;

  /// Accounts for one change. `before` is the tree immediately before the change is applied. A
  /// change that cannot be applied is ignored. Takes O(depth) time, or O(nodes removed) for a
  /// removal.
  void record_change(const store::Tree& before, const store::Change& change);
  /// Accounts for the changes that evaluate() produced for one request on the tree `before`.
  /// Equivalent to calling record_change() for each change, but needs no intermediate trees.
  void record_request(const store::Tree& before, std::span<const store::Change> changes);
  /// Like record_change(), for a value of `value_size` bytes that Tree::write() has stored.
  void record_write(const store::Tree::Overwritten& old, std::size_t value_size);
  /// Accounts for all nodes of `tree`. Takes O(nodes) time.
  void add_tree(const store::Tree& tree);

 protected:
  /// Adds the deltas, which may be negative, to the usage of `owner`. `bytes` is the sum of node
  /// sizes and path lengths (G6).
  virtual void adjust(const Owner& owner, std::int64_t nodes, std::int64_t bytes) = 0;

 private:
  void record_creation(const store::Change& change);
  void record_removal(const store::Tree& before, std::string_view path);
};

/// A ledger that sums the deltas per owner.
class NodeUsage final : public NodeLedger {
 public:
  struct Totals {
    std::int64_t nodes = 0;
    std::int64_t bytes = 0;
    friend bool operator==(const Totals&, const Totals&) = default;
  };
  /// Owners whose totals are both zero are omitted.
  [[nodiscard]] const std::map<Owner, Totals>& by_owner() const noexcept { return by_owner_; }
  [[nodiscard]] Totals totals_for(const Owner& owner) const;

 private:
  void adjust(const Owner& owner, std::int64_t nodes, std::int64_t bytes) override;
  std::map<Owner, Totals> by_owner_;
};

}  // namespace vxs::transactions
