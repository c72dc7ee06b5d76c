// The in-memory form of one Git directory in a ShadowTree: its serialised tree and `.meta` file,
// their object IDs, and their locations in the open pack.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "store/history/git/tree_object.hh"

namespace vxs::store {

/// A link of a circular list that orders directories by their last use. The head of the list is a
/// link too. A link leaves its list when it is destroyed.
struct UseLink {
  UseLink() = default;
  ~UseLink() { unlink(); }
  UseLink(const UseLink&) = delete;
  UseLink& operator=(const UseLink&) = delete;

  void unlink() noexcept {
    older->newer = newer;
    newer->older = older;
    older = newer = this;
  }
  /// Makes this link the newest in the list `head`. The oldest is `head.newer`.
  void move_to(UseLink& head) noexcept {
    unlink();
    older = head.older;
    newer = &head;
    older->newer = head.older = this;
  }

  UseLink* older = this;
  UseLink* newer = this;
};

struct ShadowDir : UseLink {
  ShadowDir(std::string git_name, ShadowDir* parent_dir);
  ~ShadowDir();  ///< not recursive, because guests control the depth
  ShadowDir(const ShadowDir&) = delete;
  ShadowDir& operator=(const ShadowDir&) = delete;

  /// Returns the loaded child with this name, or nullptr.
  [[nodiscard]] ShadowDir* find_child(std::string_view git_name) const noexcept;
  /// Adds a child. REQUIRES: find_child(child->name) == nullptr.
  ShadowDir& add_child(std::unique_ptr<ShadowDir> child);
  /// Detaches and returns a child, or returns nullptr if it is not loaded.
  std::unique_ptr<ShadowDir> take_child(std::string_view git_name);
  /// Writes `.meta` and the tree if they have changed, and updates the tree's ID in the parent's
  /// entry. Returns false if the parent has no such entry. REQUIRES: all children have been
  /// written.
  [[nodiscard]] bool write(PackBuilder& pack, ObjectHasher& hasher);
  /// Memory usage in bytes, including allocator overhead.
  [[nodiscard]] std::size_t memory() const noexcept;

  std::string name;
  ShadowDir* parent;
  const ShadowDir* reference =
      nullptr;  ///< the same directory in the reference tree, if loaded there
  ObjectBuffer tree;
  ObjectBuffer meta;
  std::vector<std::unique_ptr<ShadowDir>> children;  ///< the loaded children, sorted by name
  std::uint32_t depth;                               ///< depth in Git directories; the root is 0
  std::uint32_t child_count = 0;                     ///< number of entries, excluding dot files
  std::size_t bucket_bytes;         ///< bytes that bucket names add to the Git path
  std::size_t accounted_bytes = 0;  ///< the memory usage last recorded by ShadowTree
  /// The offset of this directory's entry in the parent's tree, valid for that layout version.
  std::size_t entry_offset = 0;
  std::uint64_t entry_layout_version = 0;
  bool is_reloaded = false;  ///< it or a descendant had to be read; see ShadowTree::trim()
  bool is_bucket;
  bool is_fanned_out = false;
  bool meta_loaded = false;
  bool meta_dirty = false;
  bool dirty = false;          ///< this directory or a descendant has unwritten changes
  bool split_pending = false;  ///< has more than kMaxFlatChildren children
};

}  // namespace vxs::store
