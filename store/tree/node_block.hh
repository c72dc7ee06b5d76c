// The memory layout of a node. Internal to store/tree; other code uses Node (node.hh).
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>

#include "protocol/ids.hh"
#include "store/tree/perm_set.hh"

namespace vxs::store {

/// Opaque at this level. A node points to its child set, which points to further nodes.
struct ChildSet;

inline constexpr unsigned kNameSizeBits = 12;
inline constexpr unsigned kValueSizeBits = 19;

/// This header is followed, in the same heap block, by the child slot (a pointer to the child set),
/// the name and the value. Most nodes are leaves, so a node has no slot until it gets a child.
struct NodeBlock {
  std::uint32_t references = 1;
  std::uint32_t name_size : kNameSizeBits = 0;
  std::uint32_t value_size : kValueSizeBits = 0;
  std::uint32_t has_child_slot : 1 = 0;
  Seq generation = 0;
  PermRef perms;

  /// REQUIRES: has_child_slot.
  [[nodiscard]] ChildSet*& child_slot() noexcept { return *reinterpret_cast<ChildSet**>(this + 1); }
  /// Returns nullptr if there are no children.
  [[nodiscard]] ChildSet* children() const noexcept {
    return has_child_slot != 0 ? *reinterpret_cast<ChildSet* const*>(this + 1) : nullptr;
  }
  [[nodiscard]] static constexpr std::size_t text_offset(bool with_child_slot) noexcept {
    return sizeof(NodeBlock) + (with_child_slot ? sizeof(void*) : 0);
  }
  [[nodiscard]] char* text() noexcept {
    return reinterpret_cast<char*>(this) + text_offset(has_child_slot != 0);
  }
  [[nodiscard]] const char* text() const noexcept {
    return reinterpret_cast<const char*>(this) + text_offset(has_child_slot != 0);
  }
  [[nodiscard]] std::string_view name() const noexcept { return {text(), name_size}; }
  [[nodiscard]] std::string_view value() const noexcept { return {text() + name_size, value_size}; }
};

inline void add_ref(NodeBlock* node) noexcept { ++node->references; }

}  // namespace vxs::store
