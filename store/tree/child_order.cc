#include "store/tree/child_order.hh"

#include <algorithm>
#include <array>
#include <cassert>
#include <cstring>

namespace vxs::store {
namespace {

/// Exceeds the height of any tree that fits in memory, because almost all blocks are at least a
/// quarter full.
constexpr std::size_t kMaxLevels = 32;
/// A block with at most this many items is merged with a neighbour if possible.
constexpr std::size_t kSparseCount = kOrderFanout / 3;
constexpr std::size_t kMaxMergedCount = kOrderFanout * 3 / 4;
constexpr std::size_t kInnerChunk = chunk_size(sizeof(OrderInner));

OrderLeaf& as_leaf(OrderBlock& block) noexcept { return static_cast<OrderLeaf&>(block); }
OrderInner& as_inner(OrderBlock& block) noexcept { return static_cast<OrderInner&>(block); }
std::size_t block_chunk_size(OrderBlock& block) noexcept {
  return block.level == 0 ? as_leaf(block).units * kUnit : kInnerChunk;
}
std::size_t name_capacity(OrderLeaf& leaf) noexcept {
  return usable_size(leaf.units * kUnit) - sizeof(OrderLeaf);
}
std::size_t leaf_chunk(std::size_t name_bytes) noexcept {
  return chunk_size(sizeof(OrderLeaf) + name_bytes);
}

OrderLeaf* construct_leaf(void* memory, std::size_t chunk) noexcept {
  auto* leaf = new (memory) OrderLeaf;
  leaf->units = static_cast<std::uint32_t>(chunk / kUnit);
  return leaf;
}
OrderInner* construct_inner(void* memory, unsigned level) noexcept {
  auto* inner = new (memory) OrderInner;
  inner->level = static_cast<std::uint16_t>(level);
  return inner;
}

void copy_content(const OrderLeaf& from, OrderLeaf& to) noexcept {
  to.count = from.count;
  to.used = from.used;
  std::memcpy(to.numbers, from.numbers, from.count * sizeof from.numbers[0]);
  std::memcpy(to.ends, from.ends, from.count * sizeof from.ends[0]);
  std::memcpy(to.names(), from.names(), from.used);
}
void copy_content(const OrderInner& from, OrderInner& to) noexcept {
  to.count = from.count;
  std::memcpy(to.keys, from.keys, from.count * sizeof from.keys[0]);
  std::memcpy(to.bytes, from.bytes, from.count * sizeof from.bytes[0]);
  std::memcpy(to.children, from.children, from.count * sizeof from.children[0]);
}

/// Replaces the block at `link` with a private copy if it is shared. Returns false if allocation
/// fails.
bool try_unshare(OrderBlock*& link, Allocator& allocator) noexcept {
  OrderBlock& shared = *link;
  if (shared.references == 1) return true;
  const std::size_t chunk = block_chunk_size(shared);
  void* memory = allocator.try_allocate(chunk);
  if (memory == nullptr) return false;
  if (shared.level == 0) {
    OrderLeaf* leaf = construct_leaf(memory, chunk);
    copy_content(as_leaf(shared), *leaf);
    link = leaf;
  } else {
    OrderInner* inner = construct_inner(memory, shared.level);
    copy_content(as_inner(shared), *inner);
    for (std::size_t i = 0; i < inner->count; ++i) ++inner->children[i]->references;
    link = inner;
  }
  --shared.references;
  allocator.remove_reachable(chunk);
  return true;
}
void unshare(OrderBlock*& link, Allocator& allocator) {
  if (!try_unshare(link, allocator)) throw std::bad_alloc();
}

std::uint64_t subtree_bytes(OrderBlock& block) noexcept {
  if (block.level == 0) return as_leaf(block).used;
  std::uint64_t sum = 0;
  for (std::size_t i = 0; i < block.count; ++i) sum += as_inner(block).bytes[i];
  return sum;
}
std::uint64_t first_key(OrderBlock& block) noexcept {
  return block.level == 0 ? as_leaf(block).numbers[0] : as_inner(block).keys[0];
}

/// Returns the index of the child whose key range covers `number`.
std::size_t child_for(const OrderInner& inner, std::uint64_t number) noexcept {
  std::size_t i = 1;
  while (i < inner.count && inner.keys[i] <= number) ++i;
  return i - 1;
}

/// Moves an unshared leaf to a block with capacity for `name_bytes` bytes of names.
bool try_resize(OrderBlock*& link, std::size_t name_bytes, Allocator& allocator) noexcept {
  const std::size_t chunk = leaf_chunk(name_bytes);
  void* memory = allocator.try_allocate(chunk);
  if (memory == nullptr) return false;
  OrderLeaf* leaf = construct_leaf(memory, chunk);
  copy_content(as_leaf(*link), *leaf);
  allocator.free(link, block_chunk_size(*link));
  link = leaf;
  return true;
}

void append_name(OrderLeaf& leaf, std::uint64_t number, std::string_view name) noexcept {
  char* pos = leaf.names() + leaf.used;
  std::memcpy(pos, name.data(), name.size());
  pos[name.size()] = '\0';
  leaf.used += static_cast<std::uint32_t>(name.size() + 1);
  leaf.numbers[leaf.count] = number;
  leaf.ends[leaf.count] = leaf.used;
  ++leaf.count;
}
void append_child(OrderInner& inner, OrderBlock* child) noexcept {
  inner.keys[inner.count] = first_key(*child);
  inner.bytes[inner.count] = subtree_bytes(*child);
  inner.children[inner.count] = child;
  ++inner.count;
}

void erase_name(OrderLeaf& leaf, std::size_t pos) noexcept {
  const std::size_t begin = leaf.begin(pos);
  const std::size_t size = leaf.ends[pos] - begin;
  std::memmove(leaf.names() + begin, leaf.names() + begin + size, leaf.used - begin - size);
  for (std::size_t i = pos; i + 1 < leaf.count; ++i) {
    leaf.numbers[i] = leaf.numbers[i + 1];
    leaf.ends[i] = leaf.ends[i + 1] - static_cast<std::uint32_t>(size);
  }
  leaf.used -= static_cast<std::uint32_t>(size);
  --leaf.count;
}
void erase_child(OrderInner& inner, std::size_t pos) noexcept {
  const std::size_t tail_count = inner.count - pos - 1;
  std::memmove(inner.keys + pos, inner.keys + pos + 1, tail_count * sizeof inner.keys[0]);
  std::memmove(inner.bytes + pos, inner.bytes + pos + 1, tail_count * sizeof inner.bytes[0]);
  std::memmove(inner.children + pos, inner.children + pos + 1,
               tail_count * sizeof inner.children[0]);
  --inner.count;
}

/// Merges children `pos` and `pos + 1` of `parent` if one of them is sparse and they fit in one
/// block. Leaves them unmerged if allocation fails.
void try_merge(OrderInner& parent, std::size_t pos, Allocator& allocator) noexcept {
  if (pos + 1 >= parent.count) return;
  OrderBlock*& left = parent.children[pos];
  OrderBlock*& right = parent.children[pos + 1];
  if (std::min(left->count, right->count) > kSparseCount ||
      left->count + right->count > kMaxMergedCount) {
    return;
  }
  const std::uint64_t bytes = parent.bytes[pos] + parent.bytes[pos + 1];
  if (left->level == 0 && bytes > kOrderLeafBytes) return;
  if (!try_unshare(left, allocator) || !try_unshare(right, allocator)) return;
  if (left->level == 0) {
    if (bytes > name_capacity(as_leaf(*left)) && !try_resize(left, bytes, allocator)) return;
    OrderLeaf& from = as_leaf(*right);
    for (std::size_t i = 0; i < from.count; ++i) {
      append_name(as_leaf(*left), from.numbers[i], from.name(i));
    }
  } else {
    OrderInner& from = as_inner(*right);
    OrderInner& to = as_inner(*left);
    std::memcpy(to.keys + to.count, from.keys, from.count * sizeof from.keys[0]);
    std::memcpy(to.bytes + to.count, from.bytes, from.count * sizeof from.bytes[0]);
    std::memcpy(to.children + to.count, from.children, from.count * sizeof from.children[0]);
    to.count = static_cast<std::uint16_t>(to.count + from.count);
  }
  allocator.free(right, block_chunk_size(*right));
  parent.bytes[pos] = bytes;
  erase_child(parent, pos + 1);
}

/// Adds `leaf`, which holds one name, as the rightmost leaf. `path` lists the inner blocks of the
/// right edge from the root down, all unshared.
void append_leaf(OrderBlock*& root, OrderBlock* leaf, OrderBlock** const* path, std::size_t depth,
                 Allocator& allocator) {
  // Allocate one block for each full level, counting from the bottom, plus a new root if all levels
  // are full.
  std::size_t full = 0;
  while (full < depth && (*path[depth - 1 - full])->count == kOrderFanout) ++full;
  const std::size_t block_count = full == depth ? full + 1 : full;
  std::array<void*, kMaxLevels + 1> memory{};
  for (std::size_t i = 0; i < block_count; ++i) {
    memory[i] = allocator.try_allocate(kInnerChunk);
    if (memory[i] == nullptr) {
      while (i-- > 0) allocator.free(memory[i], kInnerChunk);
      throw std::bad_alloc();
    }
  }
  const std::uint64_t added = as_leaf(*leaf).used;
  OrderBlock* top = leaf;
  for (std::size_t i = 0; i < full; ++i) {
    OrderInner* inner = construct_inner(memory[i], static_cast<unsigned>(i + 1));
    append_child(*inner, top);
    top = inner;
  }
  if (full == depth) {
    OrderInner* inner = construct_inner(memory[full], static_cast<unsigned>(depth + 1));
    append_child(*inner, root);
    append_child(*inner, top);
    root = inner;
    return;
  }
  for (std::size_t i = 0; i + full + 1 < depth; ++i) {
    OrderInner& ancestor = as_inner(**path[i]);
    ancestor.bytes[ancestor.count - 1U] += added;
  }
  append_child(as_inner(**path[depth - 1 - full]), top);
}

}  // namespace

void order_append(OrderBlock*& root, std::uint64_t number, std::string_view name,
                  Allocator& allocator) {
  const std::size_t size = name.size() + 1;
  std::array<OrderBlock**, kMaxLevels> path{};
  std::size_t depth = 0;
  OrderBlock** link = &root;
  if (root != nullptr) {
    unshare(root, allocator);
    while ((*link)->level != 0) {
      path[depth++] = link;
      OrderInner& inner = as_inner(**link);
      link = &inner.children[inner.count - 1U];
      unshare(*link, allocator);
    }
    OrderLeaf& leaf = as_leaf(**link);
    if (leaf.count < kOrderFanout && leaf.used + size <= kOrderLeafBytes) {
      const std::size_t needed = leaf.used + size;
      if (needed > name_capacity(leaf) && !try_resize(*link, needed + needed / 2, allocator)) {
        throw std::bad_alloc();
      }
      append_name(as_leaf(**link), number, name);
      for (std::size_t i = 0; i < depth; ++i) {
        OrderInner& inner = as_inner(**path[i]);
        inner.bytes[inner.count - 1U] += size;
      }
      return;
    }
  }
  const std::size_t chunk = leaf_chunk(size);
  OrderLeaf* leaf = construct_leaf(allocator.allocate(chunk), chunk);
  append_name(*leaf, number, name);
  if (root == nullptr) {
    root = leaf;
    return;
  }
  try {
    append_leaf(root, leaf, path.data(), depth, allocator);
  } catch (...) {
    allocator.free(leaf, chunk);
    throw;
  }
}

void order_remove(OrderBlock*& root, std::uint64_t number, Allocator& allocator) {
  std::array<OrderInner*, kMaxLevels> path{};
  std::array<std::size_t, kMaxLevels> pos{};
  std::size_t depth = 0;
  OrderBlock** link = &root;
  unshare(*link, allocator);
  while ((*link)->level != 0) {
    OrderInner& inner = as_inner(**link);
    path[depth] = &inner;
    pos[depth] = child_for(inner, number);
    link = &inner.children[pos[depth]];
    ++depth;
    unshare(*link, allocator);
  }
  // Nothing below this point throws.
  OrderLeaf& leaf = as_leaf(**link);
  const auto* found = std::lower_bound(leaf.numbers, leaf.numbers + leaf.count, number);
  assert(found != leaf.numbers + leaf.count && *found == number);
  const auto index = static_cast<std::size_t>(found - leaf.numbers);
  const std::uint64_t removed = leaf.ends[index] - leaf.begin(index);
  erase_name(leaf, index);
  for (std::size_t i = 0; i < depth; ++i) path[i]->bytes[pos[i]] -= removed;
  while (depth > 0) {
    OrderInner& parent = *path[--depth];
    const std::size_t i = pos[depth];
    OrderBlock* child = parent.children[i];
    if (child->count == 0) {
      allocator.free(child, block_chunk_size(*child));
      erase_child(parent, i);
    } else if (child->count <= kSparseCount) {
      try_merge(parent, i, allocator);
      if (i > 0) try_merge(parent, i - 1, allocator);
    }
  }
  while (root != nullptr && (root->count == 0 || (root->level != 0 && root->count == 1))) {
    OrderBlock* old = root;
    root = old->count == 0 ? nullptr : as_inner(*old).children[0];
    allocator.free(old, block_chunk_size(*old));
    // The new root may be shared with another version, in which case it must not be modified.
    if (root != nullptr && root->references != 1) break;
  }
}

bool order_names(const OrderBlock* root, std::string& out, std::size_t offset, std::size_t limit) {
  while (root != nullptr) {
    const OrderBlock* block = root;
    std::size_t rest = offset;
    while (block->level != 0) {
      const auto& inner = static_cast<const OrderInner&>(*block);
      std::size_t i = 0;
      while (i < inner.count && rest >= inner.bytes[i]) rest -= inner.bytes[i++];
      if (i == inner.count) return true;
      block = inner.children[i];
    }
    const auto& leaf = static_cast<const OrderLeaf&>(*block);
    if (rest >= leaf.used) return true;
    if (leaf.used - rest > limit) {
      // Append only the names that end within the limit.
      const auto* last = std::upper_bound(leaf.ends, leaf.ends + leaf.count, rest + limit);
      const std::size_t end = leaf.begin(static_cast<std::size_t>(last - leaf.ends));
      if (end > rest) out.append(leaf.names() + rest, end - rest);
      return false;
    }
    out.append(leaf.names() + rest, leaf.used - rest);
    offset += leaf.used - rest;
    limit -= leaf.used - rest;
  }
  return true;
}

OrderPosition order_find(const OrderBlock* root, std::uint64_t number) noexcept {
  const OrderBlock* block = root;
  const OrderBlock* next = nullptr;  // the subtree to the right of the one being searched
  while (block != nullptr) {
    while (block->level != 0) {
      const auto& inner = static_cast<const OrderInner&>(*block);
      const std::size_t i = child_for(inner, number);
      if (i + 1 < inner.count) next = inner.children[i + 1];
      block = inner.children[i];
    }
    const auto& leaf = static_cast<const OrderLeaf&>(*block);
    const auto* found = std::lower_bound(leaf.numbers, leaf.numbers + leaf.count, number);
    if (found != leaf.numbers + leaf.count) {
      return {&leaf, static_cast<std::uint32_t>(found - leaf.numbers)};
    }
    block = next;
    next = nullptr;
  }
  return {};
}

void order_drop(OrderBlock* root, DeadNodes& dead) noexcept {
  if (root == nullptr || --root->references != 0) return;
  if (root->level != 0) {
    // The recursion is bounded by the height of the B+-tree, which is a few levels.
    for (std::size_t i = 0; i < root->count; ++i) order_drop(as_inner(*root).children[i], dead);
  }
  free_block(dead.stats(), root, block_chunk_size(*root));
}

}  // namespace vxs::store
