// The Xenstore tree, a persistent data structure whose nodes are shared between versions.
//
// A Tree is a handle to one version. Copying a handle takes O(1) time and creates a snapshot. A
// modification copies only the nodes that are shared with another handle, in O(depth * log
// children), and updates unshared nodes in place. All handles derived from the same tree share
// nodes and one TreeStats.
//
// Thread safety: reference counts are not atomic, so a single owner thread must copy, modify and
// destroy all handles. Other threads may read a handle's nodes while the owner keeps that handle
// alive and unmodified.
//
// No function recurses over the depth of the tree.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/ids.hh"
#include "store/tree/change.hh"
#include "store/tree/node.hh"
#include "store/tree/node_block.hh"
#include "store/tree/perm_set.hh"
#include "store/tree/tree_stats.hh"

namespace vxs::store {

/// Size limits of a node, larger than any request can carry. apply() and load() return false if
/// they are exceeded.
inline constexpr std::size_t kMaxNameBytes = (std::size_t{1} << kNameSizeBits) - 1;
inline constexpr std::size_t kMaxValueBytes = (std::size_t{1} << kValueSizeBits) - 1;

class Tree {
 public:
  /// Creates a tree that contains only "/" and the two special nodes, with the given permissions
  /// (C7, C8). `stats` and the PermTable of the permissions must outlive the tree.
  Tree(TreeStats& stats, PermRef root_perms, PermRef introduce_perms, PermRef release_perms);
  Tree(const Tree&) noexcept;  ///< O(1)
  Tree(Tree&&) noexcept;
  Tree& operator=(const Tree&) noexcept;
  Tree& operator=(Tree&&) noexcept;
  ~Tree();

  [[nodiscard]] const Node& root() const noexcept { return *Node::from_block(root_); }
  /// Returns the node at an absolute canonical path, or the special node "@name". Returns nullptr
  /// if the node does not exist. Takes O(components).
  [[nodiscard]] const Node* find(std::string_view path) const noexcept;

  /// The result of lookup(): the node at `path` and its deepest existing ancestor. The ancestor is
  /// "/" if no other exists, and also for an unknown "@name" (D19).
  struct Lookup {
    const Node* node = nullptr;      ///< nullptr if the node does not exist
    const Node* ancestor = nullptr;  ///< deepest existing node on the path (`node` if it exists)
    /// Length of the prefix of `path` that names the ancestor: 1 for "/", and 0 for an unknown
    /// "@name".
    std::size_t ancestor_length = 0;
  };
  [[nodiscard]] Lookup lookup(std::string_view path) const noexcept;

  /// Applies one change. Sets the generation of the node to `seq`, and also that of its parent if
  /// the set of children changes. Provides the strong exception guarantee for std::bad_alloc.
  ///
  /// Returns false without modifying the tree if the change is invalid, which indicates a corrupt
  /// record:
  /// - kCreate of a node that exists or has no parent;
  /// - any other change to a node that does not exist;
  /// - kRemove of "/";
  /// - any change other than kSetPerms to a special node;
  /// - kCreate or kSetPerms without permissions.
  [[nodiscard]] bool apply(const Change& change, Seq seq);
  /// Applies a run (see run_length()). Equivalent to calling apply() for each change, with
  /// generation `seq + i * step` for change i, but takes O(depth + changes): creating 1,000 nested
  /// nodes traverses the path once. REQUIRES: run_length(run) == run.size() >= 1.
  [[nodiscard]] bool apply_run(std::span<const Change> run, Seq seq, Seq step = 0);
  /// The state of a node before write().
  struct Overwritten {
    const PermSet* perms = nullptr;  ///< still the node's permissions
    std::size_t value_size = 0;
  };
  /// Like apply() for a kWrite, but also describes the old node, which saves the caller a lookup.
  [[nodiscard]] std::optional<Overwritten> write(std::string_view path, std::string_view value,
                                                 Seq seq);
  /// Adds a node during a bulk load from a checkpoint. Unlike apply(), it does not update the
  /// parent's generation. Load parents before their children, and siblings in creation order.
  /// Pre-order is fastest, at amortised O(1) per node regardless of depth. "/" and the special
  /// nodes always exist, so loading them replaces their contents.
  [[nodiscard]] bool load(std::string_view path, std::string_view value, PermRef perms,
                          Seq generation);
  /// Like load(), for nodes in pre-order without their paths. `depth` is 1 for a child of "/". The
  /// parent is the node at `depth` - 1 that was loaded last. Returns false if there is none, or if
  /// the tree has been copied or otherwise modified since.
  [[nodiscard]] bool load_next(std::size_t depth, std::string_view name, std::string_view value,
                               PermRef perms, Seq generation);

  /// Number of nodes, excluding the special nodes. O(1).
  [[nodiscard]] std::size_t node_count() const noexcept { return node_count_; }
  /// Heap usage of this version in bytes, including the special nodes. O(1).
  [[nodiscard]] std::size_t bytes() const noexcept { return bytes_; }

  /// Returns true if both handles refer to the same version. Compares pointers, not contents.
  [[nodiscard]] bool same_version(const Tree& other) const noexcept;

  /// Visits the nodes in pre-order, with children in creation order, and skips the special nodes.
  /// `path` is the node's absolute path. Stops when `visit` returns false. May be called on a
  /// reader thread.
  void walk(const std::function<bool(std::string_view path, const Node& node)>& visit) const;
  /// Like walk(), but for the subtree at `path` (see find()). Visits nothing if the node does not
  /// exist.
  void walk_from(std::string_view path,
                 const std::function<bool(std::string_view path, const Node& node)>& visit) const;

  /// Like walk(), but faster because it builds no paths. Calls visit(node, depth, path length),
  /// where "/" has depth 0.
  template <typename Visit>
  void walk_nodes(const Visit& visit) const {
    struct Level {
      NodeCursor child;
      std::size_t prefix_size;  ///< length of the parent's path, including the trailing slash
    };
    if (!visit(root(), std::size_t{0}, std::size_t{1})) return;
    std::vector<Level> levels{{NodeCursor(root()), 1}};
    while (!levels.empty()) {
      Level& level = levels.back();
      if (!level.child) {
        levels.pop_back();
        continue;
      }
      const Node& node = *level.child;
      level.child.next();
      const std::size_t path_size = level.prefix_size + node.name().size();
      if (!visit(node, levels.size(), path_size)) return;
      if (node.child_count() != 0) levels.push_back({NodeCursor(node), path_size + 1});
    }
  }

  /// Returns a hash of all paths, values, permissions and generations and of each node's child
  /// order, including the special nodes. It does not depend on the order in which nodes are
  /// visited. Used by tests and recovery checks. O(nodes).
  [[nodiscard]] std::uint64_t state_hash() const;

 private:
  struct LoadCursor;

  /// Creates all nodes of a run atomically.
  [[nodiscard]] bool create(std::span<const Change> run, Seq seq, Seq step);
  /// Adds a child to the cursor's last node. On success, keeps the cursor, moved to that child.
  [[nodiscard]] bool load_child(std::unique_ptr<LoadCursor> cursor, std::string_view name,
                                std::string_view value, PermRef perms, Seq generation);
  [[nodiscard]] bool remove(const Change& change, Seq seq);
  [[nodiscard]] bool set_perms(const Change& change, Seq seq);
  [[nodiscard]] bool set_special(std::string_view path, PermRef perms, Seq seq);

  TreeStats* stats_ = nullptr;
  NodeBlock* root_ = nullptr;  ///< nullptr in a moved-from handle
  NodeBlock* introduce_ = nullptr;
  NodeBlock* release_ = nullptr;
  std::size_t node_count_ = 0;
  std::size_t bytes_ = 0;
  /// Position of the last load(). Only accessed on the owner thread, when the tree is loaded,
  /// modified or copied.
  mutable std::unique_ptr<LoadCursor> load_cursor_;
};

}  // namespace vxs::store
