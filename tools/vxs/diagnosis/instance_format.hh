// Labels and JSON for diagnoses, shared by `why`, `vms` and `diff --starts`.
#pragma once

#include <string>
#include <vector>

#include <nlohmann/json_fwd.hpp>

#include "tools/vxs/diagnosis/investigator.hh"
#include "tools/vxs/diagnosis/model/diagnosis.hh"

namespace vxs::tools {

/// Returns "web1 (dom7)", or "dom7" if the instance had no name. find_vm() accepts both forms.
[[nodiscard]] std::string instance_label(const diagnosis::Lifecycle& vm);

/// Returns the fields that "vm" and "diagnosis" objects share. The devices have no steps.
[[nodiscard]] nlohmann::ordered_json instance_json(const diagnosis::Diagnosis& diagnosis);
/// Returns a complete "diagnosis" object.
[[nodiscard]] nlohmann::ordered_json diagnosis_json(const diagnosis::Diagnosis& diagnosis,
                                                    const SpanMedians& medians,
                                                    const std::vector<Dependent>& dependents);

}  // namespace vxs::tools
