// Explains why a VM did not start or why a device does not work, by applying rules to the nodes
// that the toolstack, drivers and hotplug scripts wrote. The code is pure: it reads neither the
// clock nor the repository. README.md lists the rules.
#pragma once

#include <optional>
#include <string_view>
#include <vector>

#include "tools/vxs/diagnosis/rules/findings.hh"
#include "tools/vxs/diagnosis/rules/instance_history.hh"

namespace vxs::diagnosis {

/// Returns the stable, machine-readable name of a cause, such as "hotplug_error".
[[nodiscard]] std::string_view cause_name(Cause cause) noexcept;

struct Diagnosis {
  std::vector<Device> devices;  ///< In the order in which they were added.
  /// The earliest failure; nullopt if the VM started with all required devices.
  std::optional<Finding> cause;
};

[[nodiscard]] Diagnosis diagnose(const InstanceHistory& instance);

}  // namespace vxs::diagnosis
