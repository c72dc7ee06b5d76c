// The children of one node. Internal to store/tree.
//
// A small set, of up to kMaxSmallCount children, is a single block with an array of name hashes and
// an array of pointers, both in creation order. A large set consists of two persistent trees: an
// index by name hash (child_index.hh) and the creation order (child_order.hh).
//
// Sets and their blocks are reference-counted and shared between versions. To "unshare" an object
// means to copy every shared block on the path to it, so that only the current version references
// that path. Unsharing does not change the contents. All functions that modify a set REQUIRE that
// the node containing `link` has been unshared.
#pragma once

#include <cstdint>
#include <string>

#include "store/tree/allocator.hh"
#include "store/tree/child_index.hh"
#include "store/tree/child_name.hh"
#include "store/tree/child_order.hh"
#include "store/tree/node_block.hh"

namespace vxs::store {

/// A set becomes large when it grows beyond kMaxSmallCount children, and small again when it
/// shrinks to kDemoteCount.
inline constexpr std::size_t kMaxSmallCount = 30;
inline constexpr std::size_t kDemoteCount = 16;

enum class ChildSetKind : std::uint8_t { kSmall, kLarge };

struct ChildSet {
  std::uint32_t references = 1;
  ChildSetKind kind = ChildSetKind::kSmall;
  std::uint8_t capacity = 0;  ///< kSmall only
  std::uint16_t count = 0;    ///< kSmall only
  std::uint64_t names_bytes = 0;
};

/// The header is followed in memory by hashes[capacity] and children[capacity].
struct SmallSet : ChildSet {
  [[nodiscard]] std::uint32_t* hashes() noexcept {
    return reinterpret_cast<std::uint32_t*>(this + 1);
  }
  [[nodiscard]] NodeBlock** children() noexcept {
    return reinterpret_cast<NodeBlock**>(hashes() + capacity);
  }
};

struct LargeSet : ChildSet {
  std::uint64_t large_count = 0;
  std::uint64_t next_number = 0;      ///< the creation number of the next child
  std::uint64_t structure_bytes = 0;  ///< total size of the blocks of both trees
  IndexBlock* index = nullptr;
  OrderBlock* order = nullptr;
};

[[nodiscard]] inline std::size_t child_set_count(const ChildSet* set) noexcept {
  if (set == nullptr) return 0;
  return set->kind == ChildSetKind::kSmall ? set->count
                                           : static_cast<const LargeSet*>(set)->large_count;
}

/// Returns the index of the child called `name`, or set.count if there is no such child.
[[nodiscard, gnu::always_inline]] inline std::size_t small_find(SmallSet& set,
                                                                const ChildName& name) noexcept {
  const std::uint32_t* hashes = set.hashes();
  const std::size_t count = set.count;
  for (std::size_t i = 0; i < count; ++i) {
    if (hashes[i] == name.hash && has_name(*set.children()[i], name)) return i;
  }
  return count;
}
[[nodiscard]] NodeBlock* large_find(const LargeSet& set, const ChildName& name) noexcept;

/// Returns the child called `name`, or nullptr. `set` may be nullptr. Always inlined, because it
/// runs for every component of every lookup.
[[nodiscard, gnu::always_inline]] inline NodeBlock* child_find(const ChildSet* set,
                                                               const ChildName& name) noexcept {
  if (set == nullptr) return nullptr;
  if (set->kind == ChildSetKind::kLarge) {
    return large_find(*static_cast<const LargeSet*>(set), name);
  }
  SmallSet& small_set = static_cast<SmallSet&>(const_cast<ChildSet&>(*set));  // not modified
  const std::size_t pos = small_find(small_set, name);
  return pos == set->count ? nullptr : small_set.children()[pos];
}

/// Unshares the path to the child called `name` and returns the slot that points to it. Returns
/// nullptr if there is no such child. `link` may be nullptr.
[[nodiscard]] NodeBlock** child_unshare(ChildSet*& link, const ChildName& name,
                                        Allocator& allocator);

/// Appends `child` and takes over its only reference. REQUIRES: no child has the same name. If this
/// throws std::bad_alloc, the contents are unchanged and the caller still owns `child`.
void child_insert(ChildSet*& link, NodeBlock* child, Allocator& allocator);

/// Removes the child called `name` and transfers its reference to the caller. REQUIRES: the child
/// exists. If this throws std::bad_alloc, the contents are unchanged.
[[nodiscard]] NodeBlock* child_remove(ChildSet*& link, const ChildName& name, Allocator& allocator);

/// See Node::append_child_names().
bool child_names(const ChildSet* set, std::string& out, std::size_t offset, std::size_t limit);

/// Returns the heap usage of the set's blocks in bytes, excluding the child nodes.
[[nodiscard]] std::size_t child_set_bytes(const ChildSet& set) noexcept;

/// Calls visit(NodeBlock&) for each child, in unspecified order.
template <typename Visit>
void child_for_each(ChildSet* set, const Visit& visit) {
  if (set == nullptr) return;
  if (set->kind == ChildSetKind::kLarge) {
    index_for_each(static_cast<LargeSet*>(set)->index, visit);
    return;
  }
  NodeBlock** children = static_cast<SmallSet*>(set)->children();
  for (std::size_t i = 0; i < set->count; ++i) visit(*children[i]);
}

inline void child_set_add_ref(ChildSet* set) noexcept {
  if (set != nullptr) ++set->references;
}

/// Releases references to nodes and child sets. Its destructor frees everything that has become
/// unreachable, without recursing over the tree's depth or allocating memory.
class Reaper {
 public:
  explicit Reaper(TreeStats& stats) noexcept : dead_(stats) {}
  ~Reaper();

  // Each of these releases one reference. The argument may be nullptr.
  void drop(NodeBlock* node) noexcept { dead_.drop(node); }
  void drop(ChildSet* set) noexcept;

 private:
  DeadNodes dead_;
};

}  // namespace vxs::store
