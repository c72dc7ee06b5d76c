// Allocation and accounting of the tree's heap blocks. Sizes include malloc's overhead. Internal to
// store/tree.
#pragma once

#include <cstddef>
#include <cstdint>
#include <new>

#include "store/tree/node_block.hh"
#include "store/tree/tree_stats.hh"

namespace vxs::store {

/// Returns the size of the malloc chunk for an allocation of `bytes` bytes. glibc's chunks are
/// multiples of 16 bytes, of which 8 are overhead.
[[nodiscard]] constexpr std::size_t chunk_size(std::size_t bytes) noexcept {
  const std::size_t chunk = (bytes + 8 + 15) & ~std::size_t{15};
  return chunk < 32 ? 32 : chunk;
}
/// Returns the number of usable bytes in a chunk.
[[nodiscard]] constexpr std::size_t usable_size(std::size_t chunk) noexcept { return chunk - 8; }

/// Index and order blocks store their chunk size in units of 16 bytes.
inline constexpr std::size_t kUnit = 16;

[[nodiscard]] constexpr std::size_t node_chunk(bool with_child_slot, std::size_t name_size,
                                               std::size_t value_size) noexcept {
  return chunk_size(NodeBlock::text_offset(with_child_slot) + name_size + value_size);
}
[[nodiscard]] inline std::size_t node_chunk(const NodeBlock& node) noexcept {
  return node_chunk(node.has_child_slot != 0, node.name_size, node.value_size);
}

/// Frees a block and subtracts it from the statistics.
inline void free_block(TreeStats& stats, void* block, std::size_t chunk) noexcept {
  if (!stats.pool.put(block, chunk)) ::operator delete(block);
  stats.total_bytes -= chunk;
}

/// Allocates blocks for a modification and maintains two counters: `stats` covers the live blocks
/// of all versions, and `reachable` covers the version being modified.
class Allocator {
 public:
  Allocator(TreeStats& stats, std::size_t& reachable) noexcept
      : stats_(stats), reachable_(reachable) {}

  /// Allocates a block and adds it to both counters. `chunk` must come from chunk_size(). Throws
  /// std::bad_alloc.
  [[nodiscard]] void* allocate(std::size_t chunk) {
    void* block = stats_.pool.take(chunk);
    if (block == nullptr) block = ::operator new(usable_size(chunk));
    record_allocation(chunk);
    return block;
  }
  /// Like allocate(), but returns nullptr on failure.
  [[nodiscard]] void* try_allocate(std::size_t chunk) noexcept {
    void* block = stats_.pool.take(chunk);
    if (block == nullptr) block = ::operator new(usable_size(chunk), std::nothrow);
    if (block != nullptr) record_allocation(chunk);
    return block;
  }
  /// Frees a block that only this version references.
  void free(void* block, std::size_t chunk) noexcept {
    free_block(stats_, block, chunk);
    reachable_ -= chunk;
  }
  /// Adjusts `reachable` when this version stops referencing a block that another version
  /// keeps alive.
  void remove_reachable(std::size_t chunk) noexcept { reachable_ -= chunk; }

  [[nodiscard]] TreeStats& stats() noexcept { return stats_; }
  [[nodiscard]] std::size_t reachable() const noexcept { return reachable_; }

 private:
  void record_allocation(std::size_t chunk) noexcept {
    stats_.total_bytes += chunk;
    reachable_ += chunk;
  }
  TreeStats& stats_;
  std::size_t& reachable_;
};

/// Collects the nodes whose last reference is dropped, so that a Reaper (child_set.hh) can free
/// them without recursing over the tree's depth. Does not allocate: the nodes are linked through
/// their generation field.
class DeadNodes {
 public:
  explicit DeadNodes(TreeStats& stats) noexcept : stats_(stats) {}
  DeadNodes(const DeadNodes&) = delete;
  DeadNodes& operator=(const DeadNodes&) = delete;

  /// Releases one reference to `node`, which may be nullptr.
  void drop(NodeBlock* node) noexcept {
    if (node == nullptr || --node->references != 0) return;
    static_assert(sizeof(std::uintptr_t) <= sizeof node->generation);
    node->generation = reinterpret_cast<std::uintptr_t>(first_);
    first_ = node;
  }
  /// Removes a node from the list, or returns nullptr if the list is empty.
  [[nodiscard]] NodeBlock* pop() noexcept {
    NodeBlock* const node = first_;
    if (node == nullptr) return nullptr;
    // NOLINTNEXTLINE(performance-no-int-to-ptr): drop() stored a pointer
    first_ = reinterpret_cast<NodeBlock*>(static_cast<std::uintptr_t>(node->generation));
    return node;
  }
  [[nodiscard]] TreeStats& stats() noexcept { return stats_; }

 private:
  TreeStats& stats_;
  NodeBlock* first_ = nullptr;
};

}  // namespace vxs::store
