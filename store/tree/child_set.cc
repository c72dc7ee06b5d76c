#include "store/tree/child_set.hh"

#include <algorithm>
#include <array>
#include <cassert>
#include <cstring>
#include <memory>

#include "store/tree/child_index.hh"
#include "store/tree/child_order.hh"

namespace vxs::store {
namespace {

constexpr std::size_t small_chunk(std::size_t capacity) noexcept {
  return chunk_size(sizeof(SmallSet) + capacity * (sizeof(std::uint32_t) + sizeof(NodeBlock*)));
}
/// Rounds up to 2, 6, 10, …, the capacities that fill a chunk exactly.
constexpr std::size_t capacity_for(std::size_t count) noexcept {
  return count <= 2 ? 2 : 2 + (count - 2 + 3) / 4 * 4;
}
constexpr std::size_t kLargeChunk = chunk_size(sizeof(LargeSet));

SmallSet& small(ChildSet& set) noexcept { return static_cast<SmallSet&>(set); }
LargeSet& large(ChildSet& set) noexcept { return static_cast<LargeSet&>(set); }

std::size_t block_chunk_size(const ChildSet& set) noexcept {
  return set.kind == ChildSetKind::kSmall ? small_chunk(set.capacity) : kLargeChunk;
}

SmallSet* construct_small(void* memory, std::size_t capacity) noexcept {
  auto* set = new (memory) SmallSet;
  set->capacity = static_cast<std::uint8_t>(capacity);
  return set;
}

/// Copies the contents of `from` into `to`, which must have sufficient capacity.
void copy_content(SmallSet& from, SmallSet& to) noexcept {
  to.count = from.count;
  to.names_bytes = from.names_bytes;
  std::memcpy(to.hashes(), from.hashes(), from.count * sizeof(std::uint32_t));
  std::memcpy(static_cast<void*>(to.children()), from.children(), from.count * sizeof(NodeBlock*));
}

/// Ensures that the small set at `link` is unshared and has capacity for `count` children.
void unshare_small(ChildSet*& link, std::size_t count, Allocator& allocator) {
  SmallSet& old = small(*link);
  const bool shared = old.references != 1;
  if (!shared && count <= old.capacity) return;
  const std::size_t capacity = capacity_for(std::max<std::size_t>(count, old.count));
  SmallSet* set = construct_small(allocator.allocate(small_chunk(capacity)), capacity);
  copy_content(old, *set);
  if (shared) {
    for (std::size_t i = 0; i < set->count; ++i) add_ref(set->children()[i]);
    --old.references;
    allocator.remove_reachable(block_chunk_size(old));
  } else {
    allocator.free(&old, block_chunk_size(old));
  }
  link = set;
}

void unshare_large(ChildSet*& link, Allocator& allocator) {
  LargeSet& old = large(*link);
  if (old.references == 1) return;
  auto* set = new (allocator.allocate(kLargeChunk)) LargeSet(old);
  set->references = 1;
  ++set->index->references;
  ++set->order->references;
  --old.references;
  allocator.remove_reachable(kLargeChunk);
  link = set;
}

void append_small(SmallSet& set, NodeBlock* child) noexcept {
  set.hashes()[set.count] = name_hash(*child);
  set.children()[set.count] = child;
  set.names_bytes += child->name().size() + 1;
  ++set.count;
}

/// Updates `structure_bytes` with the memory allocated and freed during this object's lifetime.
class StructureMeter {
 public:
  StructureMeter(LargeSet& set, Allocator& allocator) noexcept
      : set_(set), allocator_(allocator), before_(allocator.reachable()) {}
  StructureMeter(const StructureMeter&) = delete;
  StructureMeter& operator=(const StructureMeter&) = delete;
  ~StructureMeter() { set_.structure_bytes += allocator_.reachable() - before_; }

 private:
  LargeSet& set_;
  Allocator& allocator_;
  std::size_t before_;
};

/// Takes over the reference to `child` on success. Provides the strong exception guarantee.
void insert_large(LargeSet& set, NodeBlock* child, Allocator& allocator) {
  const StructureMeter meter(set, allocator);
  const std::uint64_t number = set.next_number;
  index_insert(set.index, {child, number}, allocator);
  try {
    order_append(set.order, number, child->name(), allocator);
  } catch (...) {
    index_remove(set.index, ChildName::from_name(child->name()), allocator);
    throw;
  }
  ++set.next_number;
  ++set.large_count;
  set.names_bytes += child->name().size() + 1;
}

/// Converts the small set at `link` to a large set and appends `child`.
void promote(ChildSet*& link, NodeBlock* child, Allocator& allocator) {
  SmallSet& old = small(*link);
  auto* set = new (allocator.allocate(kLargeChunk)) LargeSet;
  set->kind = ChildSetKind::kLarge;
  try {
    for (std::size_t i = 0; i < old.count; ++i) {
      NodeBlock* const moved = old.children()[i];
      insert_large(*set, moved, allocator);
      add_ref(moved);
    }
    insert_large(*set, child, allocator);
  } catch (...) {
    allocator.remove_reachable(kLargeChunk + set->structure_bytes);
    Reaper(allocator.stats()).drop(set);
    throw;
  }
  allocator.remove_reachable(block_chunk_size(old));
  Reaper(allocator.stats()).drop(&old);
  link = set;
}

/// Converts a large set with few children to a small set. Does nothing if allocation fails.
void demote(ChildSet*& link, Allocator& allocator) noexcept {
  LargeSet& old = large(*link);
  const std::size_t capacity = capacity_for(old.large_count);
  void* memory = allocator.try_allocate(small_chunk(capacity));
  if (memory == nullptr) return;
  SmallSet* set = construct_small(memory, capacity);
  OrderPosition position = order_find(old.order, 0);
  while (position.leaf != nullptr) {
    const ChildName name = ChildName::from_name(position.leaf->name(position.index));
    NodeBlock* child = index_find(old.index, name)->node;
    add_ref(child);
    append_small(*set, child);
    position = order_find(old.order, position.leaf->numbers[position.index] + 1);
  }
  allocator.remove_reachable(kLargeChunk + old.structure_bytes);
  Reaper(allocator.stats()).drop(&old);
  link = set;
}

NodeBlock* remove_large(LargeSet& set, const ChildName& name, Allocator& allocator) {
  const StructureMeter meter(set, allocator);
  const IndexEntry entry = *index_unshare(set.index, name, allocator);
  order_remove(set.order, entry.number, allocator);
  index_remove(set.index, name, allocator);
  --set.large_count;
  set.names_bytes -= name.size + 1;
  return entry.node;
}

NodeBlock* remove_small(ChildSet*& link, const ChildName& name, Allocator& allocator) {
  unshare_small(link, link->count, allocator);
  SmallSet& set = small(*link);
  const std::size_t pos = small_find(set, name);
  NodeBlock* child = set.children()[pos];
  const std::size_t tail_count = set.count - pos - 1U;
  std::memmove(set.hashes() + pos, set.hashes() + pos + 1, tail_count * sizeof(std::uint32_t));
  std::memmove(static_cast<void*>(set.children() + pos), set.children() + pos + 1,
               tail_count * sizeof(NodeBlock*));
  --set.count;
  set.names_bytes -= name.size + 1;
  if (set.count == 0) {
    allocator.free(&set, block_chunk_size(set));
    link = nullptr;
  } else if (capacity_for(set.count) + 8 <= set.capacity) {
    // Shrink the block. Allocation failure is ignored.
    const std::size_t capacity = capacity_for(set.count);
    void* memory = allocator.try_allocate(small_chunk(capacity));
    if (memory != nullptr) {
      SmallSet* shrunk = construct_small(memory, capacity);
      copy_content(set, *shrunk);
      allocator.free(&set, block_chunk_size(set));
      link = shrunk;
    }
  }
  return child;
}

}  // namespace

NodeBlock* large_find(const LargeSet& set, const ChildName& name) noexcept {
  const IndexEntry* entry = index_find(set.index, name);
  return entry == nullptr ? nullptr : entry->node;
}

NodeBlock** child_unshare(ChildSet*& link, const ChildName& name, Allocator& allocator) {
  if (link == nullptr) return nullptr;
  if (link->kind == ChildSetKind::kSmall) {
    const std::size_t pos = small_find(small(*link), name);
    if (pos == link->count) return nullptr;
    unshare_small(link, link->count, allocator);
    return small(*link).children() + pos;
  }
  bool unique = link->references == 1;
  IndexEntry* entry = index_find_unique(large(*link).index, name, unique);
  if (entry == nullptr) return nullptr;
  if (!unique) {
    unshare_large(link, allocator);
    const StructureMeter meter(large(*link), allocator);
    entry = index_unshare(large(*link).index, name, allocator);
  }
  return &entry->node;
}

void child_insert(ChildSet*& link, NodeBlock* child, Allocator& allocator) {
  assert(child_find(link, ChildName::from_name(child->name())) == nullptr);
  if (link == nullptr) {
    constexpr std::size_t kCapacity = capacity_for(1);
    SmallSet* set = construct_small(allocator.allocate(small_chunk(kCapacity)), kCapacity);
    append_small(*set, child);
    link = set;
  } else if (link->kind == ChildSetKind::kSmall) {
    if (link->count == kMaxSmallCount) {
      promote(link, child, allocator);
      return;
    }
    unshare_small(link, link->count + std::size_t{1}, allocator);
    append_small(small(*link), child);
  } else {
    unshare_large(link, allocator);
    insert_large(large(*link), child, allocator);
  }
}

NodeBlock* child_remove(ChildSet*& link, const ChildName& name, Allocator& allocator) {
  assert(child_find(link, name) != nullptr);
  if (link->kind == ChildSetKind::kSmall) return remove_small(link, name, allocator);
  unshare_large(link, allocator);
  NodeBlock* child = remove_large(large(*link), name, allocator);
  if (large(*link).large_count <= kDemoteCount) demote(link, allocator);
  return child;
}

bool child_names(const ChildSet* set, std::string& out, std::size_t offset, std::size_t limit) {
  if (set == nullptr || offset >= set->names_bytes) return true;
  if (set->kind == ChildSetKind::kLarge) {
    return order_names(static_cast<const LargeSet*>(set)->order, out, offset, limit);
  }
  SmallSet& small_set = small(const_cast<ChildSet&>(*set));
  for (std::size_t i = 0; i < set->count; ++i) {
    const std::string_view name = small_set.children()[i]->name();
    const std::size_t size = name.size() + 1;
    if (offset >= size) {
      offset -= size;
      continue;
    }
    if (size - offset > limit) return false;
    out.append(name, offset);
    out.push_back('\0');
    limit -= size - offset;
    offset = 0;
  }
  return true;
}

std::size_t child_set_bytes(const ChildSet& set) noexcept {
  std::size_t bytes = block_chunk_size(set);
  if (set.kind == ChildSetKind::kLarge) bytes += static_cast<const LargeSet&>(set).structure_bytes;
  return bytes;
}

void Reaper::drop(ChildSet* set) noexcept {
  if (set == nullptr || --set->references != 0) return;
  if (set->kind == ChildSetKind::kSmall) {
    for (std::size_t i = 0; i < set->count; ++i) dead_.drop(small(*set).children()[i]);
  } else {
    index_drop(large(*set).index, dead_);
    order_drop(large(*set).order, dead_);
  }
  free_block(dead_.stats(), set, block_chunk_size(*set));
}

Reaper::~Reaper() {
  while (NodeBlock* const node = dead_.pop()) {
    ChildSet* const children = node->children();
    const std::size_t chunk = node_chunk(*node);
    std::destroy_at(node);
    --dead_.stats().total_nodes;
    free_block(dead_.stats(), node, chunk);
    drop(children);
  }
}

}  // namespace vxs::store
