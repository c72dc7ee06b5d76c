// Recognises the nodes that have a particular purpose in Xen's toolstacks and drivers.
#pragma once

#include <string_view>

namespace vxs::xen {

/// Returns true if a write to this node asks a guest or its device model to act, as
/// control/shutdown does.
[[nodiscard]] bool is_command_node(std::string_view path) noexcept;

/// Returns true if a hotplug script reports its failure by writing `value` to this node.
[[nodiscard]] bool is_hotplug_failure(std::string_view path, std::string_view value) noexcept;

/// Returns true if the node's value is allocated or measured anew in each start of a VM, as a grant
/// reference, an event channel or a process ID is.
[[nodiscard]] bool differs_between_starts(std::string_view path) noexcept;

/// Returns true if the node's value is a domid.
[[nodiscard]] bool holds_domid(std::string_view path) noexcept;

/// Returns true if a toolstack passes configuration, files or scripts to a guest in this node.
[[nodiscard]] bool is_provisioning_node(std::string_view path) noexcept;

/// Returns true if the node may hold the target of a disk, or a copy of one.
[[nodiscard]] bool may_hold_disk_target(std::string_view path) noexcept;

}  // namespace vxs::xen
