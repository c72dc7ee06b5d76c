// The creation order of a large child set, stored as a B+-tree keyed by creation number. Leaves
// hold the names in the wire format of a DIRECTORY reply, and inner blocks hold the total size of
// the names in each subtree. A byte offset can therefore be found in O(log children), and a page of
// names is copied in bulk.
//
// Names are only appended at the right edge, but can be removed anywhere. Blocks are
// reference-counted and copied on write.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "store/tree/allocator.hh"

namespace vxs::store {

inline constexpr std::size_t kOrderFanout = 32;
/// Maximum total size of the names in a leaf. A leaf with a single name may exceed it.
inline constexpr std::size_t kOrderLeafBytes = 2048;

struct OrderBlock {
  std::uint32_t references = 1;
  std::uint16_t count = 0;
  std::uint16_t level = 0;  ///< 0 for a leaf
};

struct OrderLeaf : OrderBlock {
  std::uint32_t units = 0;              ///< size of this block in multiples of kUnit
  std::uint32_t used = 0;               ///< total size of the names, including NULs
  std::uint64_t numbers[kOrderFanout];  ///< creation numbers, ascending
  std::uint32_t ends[kOrderFanout];     ///< offset just past each name's NUL
  [[nodiscard]] char* names() noexcept { return reinterpret_cast<char*>(this + 1); }
  [[nodiscard]] const char* names() const noexcept {
    return reinterpret_cast<const char*>(this + 1);
  }
  [[nodiscard]] std::size_t begin(std::size_t i) const noexcept { return i == 0 ? 0 : ends[i - 1]; }
  [[nodiscard]] std::string_view name(std::size_t i) const noexcept {
    return {names() + begin(i), ends[i] - begin(i) - 1};
  }
};

struct OrderInner : OrderBlock {
  /// Separator keys: all numbers in subtree i are >= keys[i], and all numbers in subtree i - 1 are
  /// smaller.
  std::uint64_t keys[kOrderFanout];
  std::uint64_t bytes[kOrderFanout];  ///< total size of the names in each subtree
  OrderBlock* children[kOrderFanout];
};

/// Appends a name. `number` must be greater than all previous numbers. If this throws
/// std::bad_alloc, the contents are unchanged.
void order_append(OrderBlock*& root, std::uint64_t number, std::string_view name,
                  Allocator& allocator);
/// Removes the name with this number. REQUIRES: it exists. If this throws std::bad_alloc, the
/// contents are unchanged.
void order_remove(OrderBlock*& root, std::uint64_t number, Allocator& allocator);
/// See Node::append_child_names().
bool order_names(const OrderBlock* root, std::string& out, std::size_t offset, std::size_t limit);

struct OrderPosition {
  const OrderLeaf* leaf = nullptr;  ///< nullptr if there is no such name
  std::uint32_t index = 0;
};
/// Returns the position of the first name whose number is at least `number`.
[[nodiscard]] OrderPosition order_find(const OrderBlock* root, std::uint64_t number) noexcept;

/// Releases one reference to `root`, which may be nullptr.
void order_drop(OrderBlock* root, DeadNodes& dead) noexcept;

}  // namespace vxs::store
