// Finds the nodes that a guest owns. It allows cleaning up after a dead guest without walking the
// whole tree (conformance F9).
//
// Most nodes have the same owner as their parent. A guest's node is therefore stored only if its
// parent has another owner, and the others are found by descending from the stored nodes. Storing
// further nodes is harmless.
//
// After a restart the index is built incrementally, so that it does not delay requests. The build
// walks a snapshot, but indexes each node with its current permissions from the head. Nodes that
// change during the build are indexed immediately, so visiting them again is harmless.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "daemon/server/domains/domains.hh"
#include "protocol/ids.hh"
#include "store/tree/change.hh"
#include "store/tree/path_cache.hh"
#include "store/tree/perm_set.hh"
#include "store/tree/tree.hh"

namespace vxs::daemon {

/// Every commit to the head must be passed to apply(). Main thread only.
class NodeIndex {
 public:
  /// `domains` identifies the permanent domains. Both arguments must outlive the index.
  NodeIndex(const Domains& domains, const store::Tree& head) : domains_(domains), head_(head) {}

  /// Clears the index and starts an incremental build. Continue with build(). O(1).
  void start_build();
  /// Visits up to `count` more nodes, and returns true if the index is complete.
  bool build(std::size_t count);
  /// Completes the build in a single call.
  void finish();
  [[nodiscard]] bool complete() const noexcept { return !walk_; }
  /// Updates the index for a commit that has been applied to the head. Amortised O(log nodes) per
  /// change.
  void apply(std::span<const store::Change> changes);

  enum class Next : std::uint8_t { kChildren, kSkipChildren, kStop };
  using Visit = std::function<Next(std::string_view path, const store::Node& node)>;
  /// Visits the nodes that the guest `domid` owns, including special ("@") nodes. A node is visited
  /// before its descendants. After kSkipChildren, deeper descendants may still be visited.
  /// REQUIRES: complete().
  void visit_owned(DomId domid, const Visit& visit) const;
  /// Returns the number of stored nodes.
  [[nodiscard]] std::size_t size() const noexcept { return nodes_.size(); }

 private:
  using Nodes = std::map<std::string, DomId, std::less<>>;  ///< the owners, by path
  /// The state of a depth-first walk below one node.
  struct Level {
    store::NodeCursor child;
    const store::PermSet* parent_perms;
    std::size_t prefix_size;  ///< length of the parent's path, including the trailing slash
  };
  struct Walk {
    store::Tree tree;
    std::vector<Level> levels{};
    std::string path{};
  };

  /// Whether `domid` is a domain that can be destroyed, and therefore needs to be indexed.
  [[nodiscard]] bool is_guest(DomId domid) const noexcept {
    return domid < kDomIdFirstReserved && !domains_.is_permanent(domid);
  }
  /// Whether the owner in `perms` is a guest that does not own `parent`, which may be nullptr.
  [[nodiscard]] bool adds_guest(const store::PermSet& perms,
                                const store::PermSet* parent) const noexcept {
    return is_guest(perms.owner()) && (parent == nullptr || parent->owner() != perms.owner());
  }
  /// Stores or erases `path` according to its state in the head. Returns its node, or nullptr.
  const store::Node* update(store::NodeCache& head, std::string_view path);
  /// Stores the children that can no longer be found through `parent`.
  void update_children(std::string_view path, const store::Node& parent);
  void insert(std::string_view path, DomId owner);
  Nodes::iterator erase(Nodes::iterator node);
  void erase_subtree(std::string_view path);

  const Domains& domains_;
  const store::Tree& head_;
  Nodes nodes_;
  /// The keys of `nodes_`, by owner.
  std::set<std::pair<DomId, std::string_view>> by_domain_;
  /// Large directories whose permissions have changed. All their children that a guest owns are
  /// stored, so that a guest cannot make the daemon scan them repeatedly.
  std::set<std::string, std::less<>> large_directories_;
  std::optional<Walk> walk_;
};

}  // namespace vxs::daemon
