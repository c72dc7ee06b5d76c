#include "store/child_index.hh"

#include <algorithm>
#include <array>
#include <cassert>
#include <cstring>

namespace vxs::store {
namespace {

constexpr std::uint32_t digit_bit(std::uint32_t hash, unsigned level) noexcept {
  return 1U << ((hash >> (level * kIndexBits)) & ((1U << kIndexBits) - 1));
}
constexpr std::size_t place(std::uint32_t map, std::uint32_t bit) noexcept {
  return count_bits(map & (bit - 1));
}
std::size_t entry_count(const IndexBlock& block, unsigned level) noexcept {
  return level == kIndexLevels ? block.entries : count_bits(block.entries);
}
std::size_t chunk_of(const IndexBlock& block) noexcept { return block.units * kUnit; }

constexpr std::size_t need(std::size_t entries, std::size_t deeper) noexcept {
  return sizeof(IndexBlock) + entries * sizeof(IndexEntry) + deeper * sizeof(IndexBlock*);
}
bool fits(const IndexBlock& block, std::size_t entries, std::size_t deeper) noexcept {
  return need(entries, deeper) <= usable_size(chunk_of(block));
}

IndexBlock* construct(void* memory, std::size_t chunk) noexcept {
  auto* block = new (memory) IndexBlock;
  block->units = static_cast<std::uint32_t>(chunk / kUnit);
  return block;
}

/// Copies the bitmaps, entries and links of `from` into `to`, which must be empty and large enough.
void copy_content(IndexBlock& from, IndexBlock& to, unsigned level) noexcept {
  to.entries = from.entries;
  to.deeper = from.deeper;
  const std::size_t entries = entry_count(from, level);
  const std::size_t deeper = count_bits(from.deeper);
  std::memcpy(static_cast<void*>(to.entry(0)), from.entry(0), entries * sizeof(IndexEntry));
  if (deeper != 0) {
    std::memcpy(to.link(deeper - 1), from.link(deeper - 1), deeper * sizeof(IndexBlock*));
  }
}

/// Replaces the block at `link` with a private copy if it is shared.
void own(IndexBlock*& link, unsigned level, Allocator& allocator) {
  IndexBlock& shared = *link;
  if (shared.references == 1) return;
  const std::size_t chunk = chunk_of(shared);
  IndexBlock* block = construct(allocator.allocate(chunk), chunk);
  copy_content(shared, *block, level);
  const std::size_t entries = entry_count(*block, level);
  for (std::size_t i = 0; i < entries; ++i) TreeImpl::reference(block->entry(i)->node);
  const std::size_t deeper = count_bits(block->deeper);
  for (std::size_t i = 0; i < deeper; ++i) ++(*block->link(i))->references;
  --shared.references;
  allocator.leave(chunk);
  link = block;
}

/// Moves the unshared block at `link` into `memory`, which has a different size.
void move_content(IndexBlock*& link, void* memory, std::size_t chunk, unsigned level,
                  Allocator& allocator) noexcept {
  IndexBlock* block = construct(memory, chunk);
  copy_content(*link, *block, level);
  allocator.free(link, chunk_of(*link));
  link = block;
}

std::size_t roomy_chunk(std::size_t entries, std::size_t deeper) noexcept {
  return chunk_size(need(entries + entries / 8, deeper));
}

/// Grows an unshared block if necessary. The block may move.
void make_room(IndexBlock*& link, std::size_t entries, std::size_t deeper, unsigned level,
               Allocator& allocator) {
  if (fits(*link, entries, deeper)) return;
  const std::size_t chunk = roomy_chunk(entries, deeper);
  move_content(link, allocator.allocate(chunk), chunk, level, allocator);
}
bool try_make_room(IndexBlock*& link, std::size_t entries, std::size_t deeper, unsigned level,
                   Allocator& allocator) noexcept {
  if (fits(*link, entries, deeper)) return true;
  const std::size_t chunk = roomy_chunk(entries, deeper);
  void* memory = allocator.try_allocate(chunk);
  if (memory == nullptr) return false;
  move_content(link, memory, chunk, level, allocator);
  return true;
}

/// Shrinks a large block that is at most half full. Allocation failure is ignored.
void shrink(IndexBlock*& link, unsigned level, Allocator& allocator) noexcept {
  const std::size_t least = chunk_size(need(entry_count(*link, level), count_bits(link->deeper)));
  if (chunk_of(*link) < 128 || least * 2 > chunk_of(*link)) return;
  void* memory = allocator.try_allocate(least);
  if (memory != nullptr) move_content(link, memory, least, level, allocator);
}

// The following functions require an unshared block with sufficient capacity.

void insert_entry(IndexBlock& block, std::size_t at, std::size_t entries,
                  const IndexEntry& entry) noexcept {
  std::memmove(static_cast<void*>(block.entry(at + 1)), block.entry(at),
               (entries - at) * sizeof(IndexEntry));
  *block.entry(at) = entry;
}
void erase_entry(IndexBlock& block, std::size_t at, std::size_t entries) noexcept {
  std::memmove(static_cast<void*>(block.entry(at)), block.entry(at + 1),
               (entries - at - 1) * sizeof(IndexEntry));
}
void insert_link(IndexBlock& block, std::uint32_t bit, IndexBlock* deeper) noexcept {
  const std::size_t count = count_bits(block.deeper);
  const std::size_t at = place(block.deeper, bit);
  for (std::size_t i = count; i > at; --i) *block.link(i) = *block.link(i - 1);
  *block.link(at) = deeper;
  block.deeper |= bit;
}
void erase_link(IndexBlock& block, std::uint32_t bit) noexcept {
  const std::size_t count = count_bits(block.deeper);
  for (std::size_t i = place(block.deeper, bit); i + 1 < count; ++i) {
    *block.link(i) = *block.link(i + 1);
  }
  block.deeper &= ~bit;
}

/// Returns the position of `name` in a collision block, or the position at which to insert it.
std::size_t collision_place(IndexBlock& block, std::string_view name) noexcept {
  IndexEntry* end = block.entry(block.entries);
  return static_cast<std::size_t>(
      std::lower_bound(block.entry(0), end, name,
                       [](const IndexEntry& entry, std::string_view wanted) {
                         return entry.node->name() < wanted;
                       }) -
      block.entry(0));
}

/// Builds the sub-trie for two entries whose hashes have the same digits at all levels before
/// `level`.
IndexBlock* make_pair(const IndexEntry& a, const IndexEntry& b, unsigned level,
                      Allocator& allocator) {
  const std::uint32_t hash_a = TreeImpl::hash(*a.node);
  const std::uint32_t hash_b = TreeImpl::hash(*b.node);
  unsigned last = level;
  while (last < kIndexLevels && digit_bit(hash_a, last) == digit_bit(hash_b, last)) ++last;

  // Allocate the whole chain, one block per level, before linking anything.
  std::array<IndexBlock*, kIndexLevels + 1> chain{};
  for (unsigned i = level; i <= last; ++i) {
    const std::size_t chunk = i == last ? chunk_size(need(2, 0)) : chunk_size(need(0, 1));
    void* memory = allocator.try_allocate(chunk);
    if (memory == nullptr) {
      while (i-- > level) allocator.free(chain[i], chunk_of(*chain[i]));
      throw std::bad_alloc();
    }
    chain[i] = construct(memory, chunk);
  }
  for (unsigned i = level; i < last; ++i) {
    chain[i]->deeper = digit_bit(hash_a, i);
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
      IndexEntry* entry = block->entry(place(block->entries, bit));
      return TreeImpl::is(*entry->node, name) ? entry : nullptr;
    }
    if ((block->deeper & bit) == 0) return nullptr;
    block = *block->link(place(block->deeper, bit));
  }
  if (kOwner && block->references != 1) unique = false;
  const std::size_t at = collision_place(*block, name.view());
  if (at == block->entries || !TreeImpl::is(*block->entry(at)->node, name)) return nullptr;
  return block->entry(at);
}

}  // namespace

IndexEntry* index_find(IndexBlock* root, const ChildName& name) noexcept {
  bool ignored = false;
  return find_entry<false>(root, name, ignored);
}

IndexEntry* index_find_unique(IndexBlock* root, const ChildName& name, bool& unique) noexcept {
  return find_entry<true>(root, name, unique);
}

IndexEntry* index_own(IndexBlock*& root, const ChildName& name, Allocator& allocator) {
  assert(index_find(root, name) != nullptr);
  IndexBlock** link = &root;
  for (unsigned level = 0;; ++level) {
    own(*link, level, allocator);
    IndexBlock& block = **link;
    if (level == kIndexLevels) return block.entry(collision_place(block, name.view()));
    const std::uint32_t bit = digit_bit(name.hash, level);
    if ((block.entries & bit) != 0) return block.entry(place(block.entries, bit));
    link = block.link(place(block.deeper, bit));
  }
}

void index_insert(IndexBlock*& root, IndexEntry entry, Allocator& allocator) {
  assert(root == nullptr || index_find(root, ChildName::whole(entry.node->name())) == nullptr);
  if (root == nullptr) {
    const std::size_t chunk = chunk_size(need(2, 0));
    root = construct(allocator.allocate(chunk), chunk);
  }
  const std::uint32_t hash = TreeImpl::hash(*entry.node);
  IndexBlock** link = &root;
  for (unsigned level = 0;; ++level) {
    own(*link, level, allocator);
    const std::size_t entries = entry_count(**link, level);
    const std::size_t deeper = count_bits((*link)->deeper);
    if (level == kIndexLevels) {
      make_room(*link, entries + 1, 0, level, allocator);
      insert_entry(**link, collision_place(**link, entry.node->name()), entries, entry);
      ++(*link)->entries;
      return;
    }
    const std::uint32_t bit = digit_bit(hash, level);
    if (((*link)->deeper & bit) != 0) {
      link = (*link)->link(place((*link)->deeper, bit));
      continue;
    }
    if (((*link)->entries & bit) == 0) {
      make_room(*link, entries + 1, deeper, level, allocator);
      insert_entry(**link, place((*link)->entries, bit), entries, entry);
      (*link)->entries |= bit;
      return;
    }
    // The slot is occupied by another name, so move both entries into a sub-block.
    IndexBlock& block = **link;
    const std::size_t at = place(block.entries, bit);
    IndexBlock* pair = make_pair(*block.entry(at), entry, level + 1, allocator);
    erase_entry(block, at, entries);
    block.entries &= ~bit;
    insert_link(block, bit, pair);
    return;
  }
}

void index_remove(IndexBlock*& root, const ChildName& name, Allocator& allocator) noexcept {
  assert(index_find(root, name) != nullptr);
  std::array<IndexBlock**, kIndexLevels + 1> way{};
  unsigned level = 0;
  way[0] = &root;
  while (level < kIndexLevels && ((*way[level])->entries & digit_bit(name.hash, level)) == 0) {
    IndexBlock& block = **way[level];
    const std::uint32_t bit = digit_bit(name.hash, level);
    way[++level] = block.link(place(block.deeper, bit));
  }
  IndexBlock& block = **way[level];
  const std::size_t entries = entry_count(block, level);
  if (level == kIndexLevels) {
    erase_entry(block, collision_place(block, name.view()), entries);
    --block.entries;
  } else {
    const std::uint32_t bit = digit_bit(name.hash, level);
    erase_entry(block, place(block.entries, bit), entries);
    block.entries &= ~bit;
  }
  // Free sub-blocks that have at most one entry left, and move that entry into the parent.
  for (; level > 0; --level) {
    IndexBlock* child = *way[level];
    const std::size_t left = entry_count(*child, level);
    if (child->deeper != 0 || left > 1) break;
    IndexBlock*& parent = *way[level - 1];
    const std::size_t above = entry_count(*parent, level - 1);
    const std::size_t links = count_bits(parent->deeper);
    if (left == 1 && !try_make_room(parent, above + 1, links, level - 1, allocator)) return;
    const std::uint32_t bit = digit_bit(name.hash, level - 1);
    erase_link(*parent, bit);
    if (left == 1) {
      insert_entry(*parent, place(parent->entries, bit), above, *child->entry(0));
      parent->entries |= bit;
    }
    allocator.free(child, chunk_of(*child));
  }
  shrink(*way[level], level, allocator);
}

void index_drop(IndexBlock* root, Reaper& reaper, unsigned level) noexcept {
  if (root == nullptr || --root->references != 0) return;
  const std::size_t entries = entry_count(*root, level);
  for (std::size_t i = 0; i < entries; ++i) reaper.drop(root->entry(i)->node);
  const std::size_t deeper = count_bits(root->deeper);
  for (std::size_t i = 0; i < deeper; ++i) index_drop(*root->link(i), reaper, level + 1);
  reaper.free(root, chunk_of(*root));
}

}  // namespace vxs::store
