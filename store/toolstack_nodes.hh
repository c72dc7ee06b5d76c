// The nodes that a toolstack writes for each domain it makes. They identify a domain when nothing
// else says which one had its domid.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>

#include "protocol/ids.hh"
#include "store/tree.hh"

namespace vxs::store {

/// A plain value.
struct ToolstackNodes {
  /// Xen's UUID of the domain: /local/domain/<n>/vm names it, as "/vm/<uuid>".
  std::optional<std::array<std::uint8_t, 16>> handle;
  std::uint32_t port = 0;  ///< store/port: the domain's event channel for its ring; 0: not known
  std::uint64_t gfn = 0;   ///< store/ring-ref: the ring's frame; 0: not known
};

/// Nodes that are missing, or are no such texts, count as not known.
[[nodiscard]] ToolstackNodes read_toolstack_nodes(const Tree& tree, DomId domid);

/// Formats a handle as Xen's tools print it.
[[nodiscard]] std::string uuid_text(const std::array<std::uint8_t, 16>& handle);

}  // namespace vxs::store
