// Rules that explain why a device did not connect. There is one rule for each stage of the Xenbus
// handshake, and they are tried in handshake order.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "tools/vxs/diagnosis/rules/device_record.hh"
#include "tools/vxs/diagnosis/rules/findings.hh"
#include "tools/vxs/diagnosis/rules/instance_history.hh"

namespace vxs::diagnosis {

/// Facts about the whole VM that the device rules need. Times are microseconds since 1970.
struct VmFacts {
  const InstanceHistory& instance;
  std::string toolstack;  ///< The process that created the VM, such as "xl[7963]".
  std::int64_t toolstack_last_change_us = 0;  ///< Time of the toolstack's last change.
  bool guest_wrote = false;  ///< The guest wrote a node, or one of its frontends became ready.
  bool is_hvm = false;
  std::int64_t end_us = 0;  ///< End of the domain instance or of the observed period.
};

/// Returns the reason why `device` did not connect in its last attempt.
[[nodiscard]] Finding diagnose_unconnected(const DeviceRecord& device, const VmFacts& vm);

/// Returns the error that the hotplug script reported, if any. This can apply to a connected
/// device: a backend that does not wait for the script connects anyway, but does not work.
[[nodiscard]] std::optional<Finding> script_error(const DeviceRecord& device);

/// Returns true if no guest driver claimed the device and the guest can start without it.
[[nodiscard]] bool is_optional(const DeviceRecord& device, const VmFacts& vm);

}  // namespace vxs::diagnosis
