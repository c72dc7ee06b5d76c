// The name index of a large child set: a hash array mapped trie (Bagwell, with Steindorfer's CHAMP
// layout). Each level consumes one digit of the name's hash, kIndexBits bits wide. Names with
// identical hashes share a collision block that is sorted by name, so deliberate collisions only
// cost a binary search.
//
// Blocks are reference-counted and copied on write; see child_set.hh for the term "unshare". The
// length of the hash limits the depth to kIndexLevels + 1.
#pragma once

#include <bit>
#include <cstdint>

#include "store/tree/allocator.hh"
#include "store/tree/child_name.hh"
#include "store/tree/node_block.hh"

namespace vxs::store {

struct IndexEntry {
  NodeBlock* node = nullptr;
  std::uint64_t number = 0;  ///< creation number (see child_order.hh)
};

inline constexpr unsigned kIndexBits = 4;
inline constexpr unsigned kIndexLevels = (32 + kIndexBits - 1) / kIndexBits;

/// A trie node. Entries grow from the start of the block and pointers to sub-blocks from its end.
/// In a collision block (level kIndexLevels), `entries` is a count instead of a bitmap.
struct IndexBlock {
  std::uint32_t references = 1;
  std::uint32_t entries = 0;     ///< bitmap of the digits that have an entry
  std::uint32_t sub_blocks = 0;  ///< bitmap of the digits that have a sub-block
  /// Size of this block in multiples of kUnit.
  std::uint32_t units = 0;

  [[nodiscard]] IndexEntry* entry(std::size_t i) noexcept {
    return reinterpret_cast<IndexEntry*>(this + 1) + i;
  }
  [[nodiscard]] IndexBlock** link(std::size_t i) noexcept {
    char* end = reinterpret_cast<char*>(this) + usable_size(units * kUnit);
    return reinterpret_cast<IndexBlock**>(end) - 1 - i;
  }
};

/// Like std::popcount, which compiles to a function call unless the POPCNT instruction is enabled.
/// Most distributions do not enable it.
[[nodiscard]] constexpr unsigned count_bits(std::uint32_t map) noexcept {
#ifdef __POPCNT__
  return static_cast<unsigned>(std::popcount(map));
#else
  map = map - ((map >> 1) & 0x55555555U);
  map = (map & 0x33333333U) + ((map >> 2) & 0x33333333U);
  return (((map + (map >> 4)) & 0x0F0F0F0FU) * 0x01010101U) >> 24;
#endif
}

/// Returns the entry for `name`, or nullptr. Safe on reader threads because it does not access
/// reference counts.
[[nodiscard]] IndexEntry* index_find(IndexBlock* root, const ChildName& name) noexcept;
/// Like index_find(), but sets `unique` to false if any block on the path is shared. Owner thread
/// only.
[[nodiscard]] IndexEntry* index_find_unique(IndexBlock* root, const ChildName& name,
                                            bool& unique) noexcept;
/// Like index_find(), but unshares the path to the entry. REQUIRES: the entry exists, and the block
/// that contains `root` is not shared.
[[nodiscard]] IndexEntry* index_unshare(IndexBlock*& root, const ChildName& name,
                                        Allocator& allocator);
/// Adds an entry. REQUIRES: no entry has the same name. If this throws std::bad_alloc, the contents
/// are unchanged.
void index_insert(IndexBlock*& root, IndexEntry entry, Allocator& allocator);
/// Removes the entry for `name` and transfers its node reference to the caller. REQUIRES: the entry
/// exists, and the last modification was an index_unshare() or index_insert() that unshared the
/// path to it.
void index_remove(IndexBlock*& root, const ChildName& name, Allocator& allocator) noexcept;
/// Releases one reference to `root`, which may be nullptr.
void index_drop(IndexBlock* root, DeadNodes& dead, unsigned level = 0) noexcept;

template <typename Visit>
void index_for_each(IndexBlock* block, const Visit& visit, unsigned level = 0) {
  if (block == nullptr) return;
  const std::size_t entries = level == kIndexLevels ? block->entries : count_bits(block->entries);
  for (std::size_t i = 0; i < entries; ++i) visit(*block->entry(i)->node);
  const std::size_t sub_blocks = count_bits(block->sub_blocks);
  for (std::size_t i = 0; i < sub_blocks; ++i) index_for_each(*block->link(i), visit, level + 1);
}

}  // namespace vxs::store
