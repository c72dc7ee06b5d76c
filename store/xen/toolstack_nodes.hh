// Reads the nodes that the toolstack writes for every domain it creates. They identify a domain
// when there is no other record of which instance had the domid.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/ids.hh"
#include "store/tree/tree.hh"
#include "store/xen/uuid.hh"

namespace vxs::xen {

struct ToolstackNodes {
  /// The domain's UUID, parsed from the value "/vm/<uuid>" of /local/domain/<n>/vm.
  std::optional<Handle> handle;
  std::uint32_t port = 0;  ///< store/port: the ring's event channel in the domain; 0 if unknown
  std::uint64_t gfn = 0;   ///< store/ring-ref: the ring's frame number; 0 if unknown
};

/// Fields whose nodes are missing or malformed are reported as unknown.
[[nodiscard]] ToolstackNodes read_toolstack_nodes(const store::Tree& tree, DomId domid);

/// The request that the journal and the history record for a conflict between two domains' names.
inline constexpr std::string_view kDuplicateName = "DUPLICATE_NAME";

/// Returns the paths of the domains' name nodes whose value is `name`. O(domains).
[[nodiscard]] std::vector<std::string> find_domain_name_paths(const store::Tree& tree,
                                                              std::string_view name);

}  // namespace vxs::xen
