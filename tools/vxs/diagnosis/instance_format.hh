// Formats domain instances and their diagnoses for `why`, `vms` and `diff --starts`.
// Times are in microseconds since 1970.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include <nlohmann/json_fwd.hpp>

#include "tools/vxs/diagnosis/rules/diagnosis.hh"
#include "tools/vxs/diagnosis/rules/instance_history.hh"

namespace vxs::tools {

/// Returns the last name of the instance, or "" if it had none.
[[nodiscard]] std::string instance_name(const diagnosis::InstanceHistory& instance);
/// Returns "web1 (dom7)", or "dom7" if the instance had no name. find_vm() accepts both forms.
[[nodiscard]] std::string instance_label(const diagnosis::InstanceHistory& instance);
[[nodiscard]] std::int64_t instance_start_us(const diagnosis::InstanceHistory& instance);
/// Returns the time at which the instance was released or its domain path was removed, or nullopt
/// if neither happened.
[[nodiscard]] std::optional<std::int64_t> instance_end_us(
    const diagnosis::InstanceHistory& instance);

/// Returns "connected", "failed" (the device caused the failure), "not_reached", "removed" or
/// "not_needed".
[[nodiscard]] std::string_view device_outcome_name(const diagnosis::Device& device,
                                                   const diagnosis::Diagnosis& diagnosis);

/// Returns the fields that "vm" and "diagnosis" objects share.
[[nodiscard]] nlohmann::ordered_json instance_json(const diagnosis::InstanceHistory& instance);
/// Returns a "cause" object, or null if nothing failed.
[[nodiscard]] nlohmann::ordered_json cause_json(const diagnosis::Diagnosis& diagnosis);
/// Returns a "device" object in which "steps" is null.
[[nodiscard]] nlohmann::ordered_json device_json(const diagnosis::Device& device,
                                                 const diagnosis::Diagnosis& diagnosis);

}  // namespace vxs::tools
