#include "store/tree/child_index.hh"

#include <algorithm>
#include <array>
#include <cassert>
#include <cstring>

namespace vxs::store {
namespace {

constexpr std::uint32_t digit_bit(std::uint32_t hash, unsigned level) noexcept {
  return 1U << ((hash >> (level * kIndexBits)) & ((1U << kIndexBits) - 1));
}
constexpr std::size_t slot_index(std::uint32_t map, std::uint32_t bit) noexcept {
  return count_bits(map & (bit - 1));
}
std::size_t entry_count(const IndexBlock& block, unsigned level) noexcept {
  return level == kIndexLevels ? block.entries : count_bits(block.entries);
}
std::size_t block_chunk_size(const IndexBlock& block) noexcept { return block.units * kUnit; }

constexpr std::size_t bytes_needed(std::size_t entries, std::size_t sub_blocks) noexcept {
  return sizeof(IndexBlock) + entries * sizeof(IndexEntry) + sub_blocks * sizeof(IndexBlock*);
}
bool fits(const IndexBlock& block, std::size_t entries, std::size_t sub_blocks) noexcept {
  return bytes_needed(entries, sub_blocks) <= usable_size(block_chunk_size(block));
}

IndexBlock* construct(void* memory, std::size_t chunk) noexcept {
  auto* block = new (memory) IndexBlock;
  block->units = static_cast<std::uint32_t>(chunk / kUnit);
  return block;
}

/// Copies the bitmaps, entries and links of `from` into `to`, which must be empty and large enough.
void copy_content(IndexBlock& from, IndexBlock& to, unsigned level) noexcept {
  to.entries = from.entries;
  to.sub_blocks = from.sub_blocks;
  const std::size_t entries = entry_count(from, level);
  const std::size_t sub_blocks = count_bits(from.sub_blocks);
  std::memcpy(static_cast<void*>(to.entry(0)), from.entry(0), entries * sizeof(IndexEntry));
  if (sub_blocks != 0) {
    std::memcpy(to.link(sub_blocks - 1), from.link(sub_blocks - 1),
                sub_blocks * sizeof(IndexBlock*));
  }
}

/// Replaces the block at `link` with a private copy if it is shared.
void unshare(IndexBlock*& link, unsigned level, Allocator& allocator) {
  IndexBlock& shared = *link;
  if (shared.references == 1) return;
  const std::size_t chunk = block_chunk_size(shared);
  IndexBlock* block = construct(allocator.allocate(chunk), chunk);
  copy_content(shared, *block, level);
  const std::size_t entries = entry_count(*block, level);
  for (std::size_t i = 0; i < entries; ++i) add_ref(block->entry(i)->node);
  const std::size_t sub_blocks = count_bits(block->sub_blocks);
  for (std::size_t i = 0; i < sub_blocks; ++i) ++(*block->link(i))->references;
  --shared.references;
  allocator.remove_reachable(chunk);
  link = block;
}

/// Moves the unshared block at `link` into `memory`, which has a different size.
void move_content(IndexBlock*& link, void* memory, std::size_t chunk, unsigned level,
                  Allocator& allocator) noexcept {
  IndexBlock* block = construct(memory, chunk);
  copy_content(*link, *block, level);
  allocator.free(link, block_chunk_size(*link));
  link = block;
}

std::size_t chunk_with_slack(std::size_t entries, std::size_t sub_blocks) noexcept {
  return chunk_size(bytes_needed(entries + entries / 8, sub_blocks));
}

/// Grows an unshared block if necessary. The block may move.
void ensure_capacity(IndexBlock*& link, std::size_t entries, std::size_t sub_blocks, unsigned level,
                     Allocator& allocator) {
  if (fits(*link, entries, sub_blocks)) return;
  const std::size_t chunk = chunk_with_slack(entries, sub_blocks);
  move_content(link, allocator.allocate(chunk), chunk, level, allocator);
}
bool try_ensure_capacity(IndexBlock*& link, std::size_t entries, std::size_t sub_blocks,
                         unsigned level, Allocator& allocator) noexcept {
  if (fits(*link, entries, sub_blocks)) return true;
  const std::size_t chunk = chunk_with_slack(entries, sub_blocks);
  void* memory = allocator.try_allocate(chunk);
  if (memory == nullptr) return false;
  move_content(link, memory, chunk, level, allocator);
  return true;
}

/// Shrinks a large block that is at most half full. Allocation failure is ignored.
void shrink(IndexBlock*& link, unsigned level, Allocator& allocator) noexcept {
  const std::size_t min_chunk =
      chunk_size(bytes_needed(entry_count(*link, level), count_bits(link->sub_blocks)));
  if (block_chunk_size(*link) < 128 || min_chunk * 2 > block_chunk_size(*link)) return;
  void* memory = allocator.try_allocate(min_chunk);
  if (memory != nullptr) move_content(link, memory, min_chunk, level, allocator);
}

// The following functions require an unshared block with sufficient capacity.

void insert_entry(IndexBlock& block, std::size_t pos, std::size_t entries,
                  const IndexEntry& entry) noexcept {
  std::memmove(static_cast<void*>(block.entry(pos + 1)), block.entry(pos),
               (entries - pos) * sizeof(IndexEntry));
  *block.entry(pos) = entry;
}
void erase_entry(IndexBlock& block, std::size_t pos, std::size_t entries) noexcept {
  std::memmove(static_cast<void*>(block.entry(pos)), block.entry(pos + 1),
               (entries - pos - 1) * sizeof(IndexEntry));
}
void insert_link(IndexBlock& block, std::uint32_t bit, IndexBlock* sub_block) noexcept {
  const std::size_t count = count_bits(block.sub_blocks);
  const std::size_t pos = slot_index(block.sub_blocks, bit);
  for (std::size_t i = count; i > pos; --i) *block.link(i) = *block.link(i - 1);
  *block.link(pos) = sub_block;
  block.sub_blocks |= bit;
}
void erase_link(IndexBlock& block, std::uint32_t bit) noexcept {
  const std::size_t count = count_bits(block.sub_blocks);
  for (std::size_t i = slot_index(block.sub_blocks, bit); i + 1 < count; ++i) {
    *block.link(i) = *block.link(i + 1);
  }
  block.sub_blocks &= ~bit;
}

/// Returns the position of `name` in a collision block, or the position at which to insert it.
std::size_t collision_index(IndexBlock& block, std::string_view name) noexcept {
  IndexEntry* end = block.entry(block.entries);
  return static_cast<std::size_t>(
      std::lower_bound(
          block.entry(0), end, name,
          [](const IndexEntry& entry, std::string_view key) { return entry.node->name() < key; }) -
      block.entry(0));
}

/// Builds the sub-trie for two entries whose hashes have the same digits at all levels before
/// `level`.
IndexBlock* make_pair(const IndexEntry& a, const IndexEntry& b, unsigned level,
                      Allocator& allocator) {
  const std::uint32_t hash_a = name_hash(*a.node);
  const std::uint32_t hash_b = name_hash(*b.node);
  unsigned last = level;
  while (last < kIndexLevels && digit_bit(hash_a, last) == digit_bit(hash_b, last)) ++last;

  // Allocate the whole chain, one block per level, before linking anything.
  std::array<IndexBlock*, kIndexLevels + 1> chain{};
  for (unsigned i = level; i <= last; ++i) {
    const std::size_t chunk =
        i == last ? chunk_size(bytes_needed(2, 0)) : chunk_size(bytes_needed(0, 1));
    void* memory = allocator.try_allocate(chunk);
    if (memory == nullptr) {
      while (i-- > level) allocator.free(chain[i], block_chunk_size(*chain[i]));
      throw std::bad_alloc();
    }
    chain[i] = construct(memory, chunk);
  }
  for (unsigned i = level; i < last; ++i) {
    chain[i]->sub_blocks = digit_bit(hash_a, i);
    *chain[i]->link(0) = chain[i + 1];
  }
  IndexBlock& block = *chain[last];
  bool a_first = false;
  if (last == kIndexLevels) {
    block.entries = 2;
    a_first = a.node->name() < b.node->name();
  } else {
    block.entries = digit_bit(hash_a, last) | digit_bit(hash_b, last);
    a_first = digit_bit(hash_a, last) < digit_bit(hash_b, last);
  }
  *block.entry(0) = a_first ? a : b;
  *block.entry(1) = a_first ? b : a;
  return chain[level];
}

template <bool kOwner>
IndexEntry* find_entry(IndexBlock* root, const ChildName& name, bool& unique) noexcept {
  IndexBlock* block = root;
  for (unsigned level = 0; level < kIndexLevels; ++level) {
    if (block == nullptr) return nullptr;
    if (kOwner && block->references != 1) unique = false;
    const std::uint32_t bit = digit_bit(name.hash, level);
    if ((block->entries & bit) != 0) {
      IndexEntry* entry = block->entry(slot_index(block->entries, bit));
      return has_name(*entry->node, name) ? entry : nullptr;
    }
    if ((block->sub_blocks & bit) == 0) return nullptr;
    block = *block->link(slot_index(block->sub_blocks, bit));
  }
  if (kOwner && block->references != 1) unique = false;
  const std::size_t pos = collision_index(*block, name.view());
  if (pos == block->entries || !has_name(*block->entry(pos)->node, name)) return nullptr;
  return block->entry(pos);
}

}  // namespace

IndexEntry* index_find(IndexBlock* root, const ChildName& name) noexcept {
  bool ignored = false;
  return find_entry<false>(root, name, ignored);
}

IndexEntry* index_find_unique(IndexBlock* root, const ChildName& name, bool& unique) noexcept {
  return find_entry<true>(root, name, unique);
}

IndexEntry* index_unshare(IndexBlock*& root, const ChildName& name, Allocator& allocator) {
  assert(index_find(root, name) != nullptr);
  IndexBlock** link = &root;
  for (unsigned level = 0;; ++level) {
    unshare(*link, level, allocator);
    IndexBlock& block = **link;
    if (level == kIndexLevels) return block.entry(collision_index(block, name.view()));
    const std::uint32_t bit = digit_bit(name.hash, level);
    if ((block.entries & bit) != 0) return block.entry(slot_index(block.entries, bit));
    link = block.link(slot_index(block.sub_blocks, bit));
  }
}

void index_insert(IndexBlock*& root, IndexEntry entry, Allocator& allocator) {
  assert(root == nullptr || index_find(root, ChildName::from_name(entry.node->name())) == nullptr);
  if (root == nullptr) {
    const std::size_t chunk = chunk_size(bytes_needed(2, 0));
    root = construct(allocator.allocate(chunk), chunk);
  }
  const std::uint32_t hash = name_hash(*entry.node);
  IndexBlock** link = &root;
  for (unsigned level = 0;; ++level) {
    unshare(*link, level, allocator);
    const std::size_t entries = entry_count(**link, level);
    const std::size_t sub_blocks = count_bits((*link)->sub_blocks);
    if (level == kIndexLevels) {
      ensure_capacity(*link, entries + 1, 0, level, allocator);
      insert_entry(**link, collision_index(**link, entry.node->name()), entries, entry);
      ++(*link)->entries;
      return;
    }
    const std::uint32_t bit = digit_bit(hash, level);
    if (((*link)->sub_blocks & bit) != 0) {
      link = (*link)->link(slot_index((*link)->sub_blocks, bit));
      continue;
    }
    if (((*link)->entries & bit) == 0) {
      ensure_capacity(*link, entries + 1, sub_blocks, level, allocator);
      insert_entry(**link, slot_index((*link)->entries, bit), entries, entry);
      (*link)->entries |= bit;
      return;
    }
    // The slot is occupied by another name, so move both entries into a sub-block.
    IndexBlock& block = **link;
    const std::size_t pos = slot_index(block.entries, bit);
    IndexBlock* pair = make_pair(*block.entry(pos), entry, level + 1, allocator);
    erase_entry(block, pos, entries);
    block.entries &= ~bit;
    insert_link(block, bit, pair);
    return;
  }
}

void index_remove(IndexBlock*& root, const ChildName& name, Allocator& allocator) noexcept {
  assert(index_find(root, name) != nullptr);
  std::array<IndexBlock**, kIndexLevels + 1> path{};
  unsigned level = 0;
  path[0] = &root;
  while (level < kIndexLevels && ((*path[level])->entries & digit_bit(name.hash, level)) == 0) {
    IndexBlock& block = **path[level];
    const std::uint32_t bit = digit_bit(name.hash, level);
    path[++level] = block.link(slot_index(block.sub_blocks, bit));
  }
  IndexBlock& block = **path[level];
  const std::size_t entries = entry_count(block, level);
  if (level == kIndexLevels) {
    erase_entry(block, collision_index(block, name.view()), entries);
    --block.entries;
  } else {
    const std::uint32_t bit = digit_bit(name.hash, level);
    erase_entry(block, slot_index(block.entries, bit), entries);
    block.entries &= ~bit;
  }
  // Free sub-blocks that have at most one entry left, and move that entry into the parent.
  for (; level > 0; --level) {
    IndexBlock* child = *path[level];
    const std::size_t remaining = entry_count(*child, level);
    if (child->sub_blocks != 0 || remaining > 1) break;
    IndexBlock*& parent = *path[level - 1];
    const std::size_t parent_entries = entry_count(*parent, level - 1);
    const std::size_t links = count_bits(parent->sub_blocks);
    if (remaining == 1 &&
        !try_ensure_capacity(parent, parent_entries + 1, links, level - 1, allocator))
      return;
    const std::uint32_t bit = digit_bit(name.hash, level - 1);
    erase_link(*parent, bit);
    if (remaining == 1) {
      insert_entry(*parent, slot_index(parent->entries, bit), parent_entries, *child->entry(0));
      parent->entries |= bit;
    }
    allocator.free(child, block_chunk_size(*child));
  }
  shrink(*path[level], level, allocator);
}

void index_drop(IndexBlock* root, DeadNodes& dead, unsigned level) noexcept {
  if (root == nullptr || --root->references != 0) return;
  const std::size_t entries = entry_count(*root, level);
  for (std::size_t i = 0; i < entries; ++i) dead.drop(root->entry(i)->node);
  const std::size_t sub_blocks = count_bits(root->sub_blocks);
  for (std::size_t i = 0; i < sub_blocks; ++i) index_drop(*root->link(i), dead, level + 1);
  free_block(dead.stats(), root, block_chunk_size(*root));
}

}  // namespace vxs::store
