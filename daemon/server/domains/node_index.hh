// An index of the nodes whose permission lists refer to a guest, as owner or otherwise. It allows
// cleaning up after a dead guest without walking the whole tree (conformance F9, C16). Nodes that
// refer to no guest are not stored.
//
// After a restart the index is built incrementally, so that it does not delay requests. The build
// walks the paths of a snapshot, but indexes each node with its current permissions from the head.
// Nodes that change during the build are indexed immediately, so visiting them again is harmless.
#pragma once

#include <cstddef>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <unordered_map>
#include <unordered_set>
#include <vector>

#include "daemon/server/domains/domains.hh"
#include "protocol/ids.hh"
#include "store/tree/change.hh"
#include "store/tree/perm_set.hh"
#include "store/tree/tree.hh"

namespace vxs::daemon {

/// Stores a path and a reference to the permission list for each indexed node. Every commit to the
/// head must be passed to apply(). Main thread only.
class NodeIndex {
 public:
  /// `domains` identifies the permanent domains, and must outlive the index.
  explicit NodeIndex(const Domains& domains) : domains_(domains) {}

  /// Clears the index and starts an incremental build from `tree`. Continue with build(). O(1).
  void start_build(const store::Tree& tree);
  /// Visits up to `count` more nodes, and returns true if the index is complete. `head` must be the
  /// tree as of the last apply().
  bool build(const store::Tree& head, std::size_t count);
  /// Completes the build in a single call.
  void finish(const store::Tree& head);
  [[nodiscard]] bool complete() const noexcept { return !walk_; }
  /// Updates the index for a commit. O(log nodes) per change, plus the number of entries that a
  /// removal erases.
  void apply(std::span<const store::Change> changes);

  /// A node whose permission list refers to a domain. It may be a special ("@") node.
  struct Entry {
    std::string_view path;
    store::PermRef perms;
  };
  /// Returns all nodes that refer to `domid`, as owner or otherwise, in unspecified order. The
  /// paths are valid until the next apply().
  /// REQUIRES: complete().
  [[nodiscard]] std::vector<Entry> nodes_referring_to(DomId domid) const;
  /// Returns the number of indexed nodes, which is only final once complete() is true.
  [[nodiscard]] std::size_t size() const noexcept { return nodes_.size(); }

 private:
  using Nodes = std::map<std::string, store::PermRef, std::less<>>;
  using Node = Nodes::value_type;
  /// The state of the depth-first walk over the snapshot.
  struct Walk {
    struct Level {
      store::NodeCursor child;
      std::size_t prefix_size;  ///< length of the parent's path, including the trailing slash
    };
    store::Tree tree;
    std::vector<Level> levels{};
    std::string path{};
  };

  /// Whether `domid` is a domain that can be destroyed, and therefore needs to be indexed.
  [[nodiscard]] bool is_guest(DomId domid) const noexcept {
    return domid < kDomIdFirstReserved && !domains_.is_permanent(domid);
  }
  void insert_from_head(const store::Tree& head, std::string_view path);
  /// Indexes a node if it refers to a guest. Insertion is fast if `hint` is the right position.
  /// Returns the hint for the next path in sorted order.
  Nodes::iterator insert(std::string_view path, const store::PermRef& perms, Nodes::iterator hint);
  void erase(std::string_view path);
  void erase_subtree(std::string_view path);
  void unlink(const Node& node);

  const Domains& domains_;
  Nodes nodes_;
  std::unordered_map<DomId, std::unordered_set<const Node*>> by_domain_;
  std::string scratch_;
  std::optional<Walk> walk_;
};

}  // namespace vxs::daemon
