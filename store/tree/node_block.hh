// The memory layout of a node. Internal to store/tree; other code uses Node (node.hh).
#pragma once

#include <cstdint>
#include <string_view>

#include "protocol/ids.hh"
#include "store/tree/perm_set.hh"

namespace vxs::store {

/// Opaque at this level. A node points to its child set, which points to further nodes.
struct ChildSet;

/// The name and then the value are stored directly after this header, in the same heap block.
struct NodeBlock {
  std::uint32_t references = 1;
  std::uint32_t name_hash = 0;
  std::uint32_t value_size = 0;
  std::uint16_t name_size = 0;
  std::uint16_t units = 0;  ///< chunk size of the block, in units of 16 bytes
  Seq generation = 0;
  PermRef perms;
  ChildSet* children = nullptr;  ///< nullptr if there are no children

  [[nodiscard]] char* text() noexcept { return reinterpret_cast<char*>(this + 1); }
  [[nodiscard]] const char* text() const noexcept {
    return reinterpret_cast<const char*>(this + 1);
  }
  [[nodiscard]] std::string_view name() const noexcept { return {text(), name_size}; }
  [[nodiscard]] std::string_view value() const noexcept { return {text() + name_size, value_size}; }
};

inline void add_ref(NodeBlock* node) noexcept { ++node->references; }

}  // namespace vxs::store
