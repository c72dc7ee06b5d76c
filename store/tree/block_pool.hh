// A cache of freed small blocks, with one free list per size. A copy-on-write update of the tree
// allocates and frees a block for every node on the path, which is more than malloc's per-thread
// cache holds.
#pragma once

#include <array>
#include <cstddef>
#include <new>

namespace vxs::store {

/// Not thread-safe. Copying a pool does not copy its blocks; each block stays in the pool to which
/// it was returned.
class BlockPool {
 public:
  BlockPool() noexcept = default;
  BlockPool(const BlockPool& /*other*/) noexcept {}
  BlockPool& operator=(const BlockPool& /*other*/) noexcept { return *this; }
  ~BlockPool() { set_limit(0); }

  /// Sets the maximum number of bytes cached; 0 frees all blocks. In sanitizer builds the default
  /// is 0, so that every use after free is detected.
  void set_limit(std::size_t bytes) noexcept {
    limit_ = bytes;
    if (bytes_ > limit_) clear();
  }
  [[nodiscard]] std::size_t bytes() const noexcept { return bytes_; }

  /// Returns a cached block whose malloc chunk size is exactly `chunk` (a multiple of 16; see
  /// chunk_size() in tree_block.hh), or nullptr.
  [[nodiscard]] void* take(std::size_t chunk) noexcept {
    if (chunk > kMaxChunkSize) return nullptr;
    FreeBlock*& head = heads_[chunk / 16];
    FreeBlock* block = head;
    if (block == nullptr) return nullptr;
    head = block->next;
    bytes_ -= chunk;
    return block;
  }
  /// Takes ownership of `block`, which must come from operator new. Returns false, leaving
  /// ownership with the caller, if the block is too large or the pool is full.
  [[nodiscard]] bool put(void* block, std::size_t chunk) noexcept {
    if (chunk > kMaxChunkSize || bytes_ + chunk > limit_) return false;
    FreeBlock*& head = heads_[chunk / 16];
    head = new (block) FreeBlock{head};
    bytes_ += chunk;
    return true;
  }

 private:
  struct FreeBlock {
    FreeBlock* next;
  };
  void clear() noexcept {
    for (FreeBlock*& head : heads_) {
      while (head != nullptr) {
        FreeBlock* block = head;
        head = block->next;
        ::operator delete(block);
      }
    }
    bytes_ = 0;
  }

  static constexpr std::size_t kMaxChunkSize = 512;
#if defined(VXS_ASAN) || defined(VXS_TSAN)
  std::size_t limit_ = 0;
#else
  std::size_t limit_ = std::size_t{64} << 10;
#endif
  std::size_t bytes_ = 0;
  std::array<FreeBlock*, kMaxChunkSize / 16 + 1> heads_{};
};

}  // namespace vxs::store
