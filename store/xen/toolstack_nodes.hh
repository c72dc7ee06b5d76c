// Reads the nodes that the toolstack writes for every domain it creates. They identify a domain
// when there is no other record of which instance had the domid.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/ids.hh"
#include "store/tree/tree.hh"

namespace vxs::xen {

/// Removes "/local/domain/N/" from `path` and returns N.
std::optional<DomId> consume_domain_path(std::string_view& path) noexcept;
/// Returns N if `path` is /local/domain/N/device or a descendant.
[[nodiscard]] std::optional<DomId> frontend_owner(std::string_view path) noexcept;

struct ToolstackNodes {
  /// The domain's UUID, parsed from the value "/vm/<uuid>" of /local/domain/<n>/vm.
  std::optional<std::array<std::uint8_t, 16>> handle;
  std::uint32_t port = 0;  ///< store/port: the ring's event channel in the domain; 0 if unknown
  std::uint64_t gfn = 0;   ///< store/ring-ref: the ring's frame number; 0 if unknown
};

/// Fields whose nodes are missing or malformed are reported as unknown.
[[nodiscard]] ToolstackNodes read_toolstack_nodes(const store::Tree& tree, DomId domid);

/// The request that the journal and the history record for a conflict between two domains' names.
inline constexpr std::string_view kDuplicateName = "DUPLICATE_NAME";

/// True for "/local/domain/<domid>/name".
[[nodiscard]] bool is_domain_name_path(std::string_view path) noexcept;
/// Returns the paths of the domains' name nodes whose value is `name`. O(domains).
[[nodiscard]] std::vector<std::string> find_domain_name_paths(const store::Tree& tree,
                                                              std::string_view name);

/// Formats a domain handle as a UUID, in the same way as Xen's tools.
[[nodiscard]] std::string format_uuid(const std::array<std::uint8_t, 16>& handle);

}  // namespace vxs::xen
