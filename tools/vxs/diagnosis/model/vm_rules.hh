// Judges the stages of a VM's life cycle that belong to no device: its creation, device model and
// boot, crashes, and requests to shut down or suspend. README.md describes the rules.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <vector>

#include "tools/vxs/diagnosis/model/device_rules.hh"
#include "tools/vxs/diagnosis/model/findings.hh"
#include "tools/vxs/diagnosis/model/lifecycle.hh"

namespace vxs::diagnosis {

struct VmAssessment {
  std::optional<Wait> wait;  ///< The component that the VM as a whole is waiting for.
  std::vector<Finding> findings;
  std::optional<Finding> start_finding;  ///< The element of `findings` that concerns the start.
};

/// `devices` has the assessment of each element of `vm.devices`.
[[nodiscard]] VmAssessment assess_vm(const Lifecycle& vm,
                                     std::span<const DeviceAssessment> devices);

/// Returns the finding for one of `vm.requests`, or nullopt if the guest complied.
[[nodiscard]] std::optional<Finding> judge_request(const Lifecycle& vm,
                                                   const ControlRequest& request);

}  // namespace vxs::diagnosis
