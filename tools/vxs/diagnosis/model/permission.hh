// Evaluates a node's recorded permissions for a guest.
#pragma once

#include <span>

#include "protocol/ids.hh"
#include "protocol/permissions.hh"

namespace vxs::diagnosis {

/// Returns true if `permissions` grant the `required` access to this domain instance. Entries for
/// another incarnation of the domid do not match (docs/reference/git-format.md, ".meta");
/// incarnation 0 matches any. An empty list means that the permissions are unknown, and yields
/// true.
[[nodiscard]] bool may_access(DomId domid, Incarnation incarnation,
                              std::span<const protocol::PermEntry> permissions,
                              protocol::Access required) noexcept;

}  // namespace vxs::diagnosis
