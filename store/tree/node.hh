// Read-only access to the nodes of a Tree (tree.hh).
#pragma once

#include <cstddef>
#include <cstdint>
#include <new>
#include <string>
#include <string_view>

#include "protocol/ids.hh"
#include "store/tree/node_block.hh"
#include "store/tree/perm_set.hh"

namespace vxs::store {

/// A read-only node. It remains valid for as long as it is reachable from a handle.
class Node : private NodeBlock {
 public:
  /// The last path component: "" for "/", and the full name, such as "@introduceDomain", for a
  /// special node.
  [[nodiscard]] std::string_view name() const noexcept { return NodeBlock::name(); }
  /// Arbitrary bytes; may be empty.
  [[nodiscard]] std::string_view value() const noexcept { return NodeBlock::value(); }
  [[nodiscard]] const PermRef& perms() const noexcept { return NodeBlock::perms; }
  /// Sequence number of the last change to the node's value, permissions or set of children.
  [[nodiscard]] Seq generation() const noexcept { return NodeBlock::generation; }
  [[nodiscard]] std::size_t child_count() const noexcept;
  /// Total length of the child names, including one NUL each. This is the size of the DIRECTORY
  /// reply (B5, G1 node-size).
  [[nodiscard]] std::size_t child_names_bytes() const noexcept;
  [[nodiscard]] const Node* find_child(std::string_view name) const noexcept;
  /// Appends the NUL-terminated child names to `out` in creation order (B5). Starts at byte
  /// `offset` of the complete list, which may be in the middle of a name (B6). Stops before the
  /// first name that would make the appended data exceed `limit` bytes. Returns true if it reached
  /// the end of the list. Takes O(log children + appended bytes).
  bool append_child_names(std::string& out, std::size_t offset, std::size_t limit) const;

  // For store/tree only. Every NodeBlock is created as a Node, so from_block() is always valid.
  [[nodiscard]] static NodeBlock* construct_block(void* memory) noexcept {
    return new (memory) Node;
  }
  [[nodiscard]] static const Node* from_block(const NodeBlock* block) noexcept {
    return static_cast<const Node*>(block);
  }

 private:
  friend class NodeCursor;
  Node() = default;
  ~Node() = default;
};
static_assert(sizeof(Node) == sizeof(NodeBlock));

/// Iterates over a node's children in creation order. Any modification of the tree invalidates the
/// cursor. Usage:
///
///   for (NodeCursor c(*node); c; c.next()) use(*c);
class NodeCursor {
 public:
  explicit NodeCursor(const Node& parent) noexcept;
  explicit operator bool() const noexcept { return node_ != nullptr; }
  const Node& operator*() const noexcept { return *node_; }
  const Node* operator->() const noexcept { return node_; }
  void next() noexcept;

 private:
  void find_node() noexcept;
  const Node* node_ = nullptr;
  const ChildSet* set_ = nullptr;
  const void* leaf_ = nullptr;  ///< large sets only: the OrderLeaf that `index_` refers to
  std::uint32_t index_ = 0;
};

}  // namespace vxs::store
