// Limits a diagnosis to what its input proves. The rules for VMs and devices assume that they see
// everything, so on an excerpt of a dump or log most of their conclusions are only possibilities.
#pragma once

#include <span>
#include <string_view>

#include "tools/vxs/diagnosis/model/device_rules.hh"
#include "tools/vxs/diagnosis/model/vm_rules.hh"

namespace vxs::diagnosis {

/// The advice for any answer that is unknown because the input is partial.
inline constexpr std::string_view kCompleteInputHint =
    "In dom0, use '-R /run/xenstored/socket' for the present tree. Elsewhere, use -R with the "
    "complete output of 'xenstore-ls -fp', or an unfiltered log that includes the start of the VM";

/// If the input is partial, makes every result unknown that the missing part could change, and
/// ensures that there is a finding. `devices` corresponds to `vm.devices`.
void limit_to_evidence(const Lifecycle& vm, VmAssessment& assessment,
                       std::span<DeviceAssessment> devices);

}  // namespace vxs::diagnosis
