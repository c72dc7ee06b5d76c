// Formats domain instances, times and durations for `why`, `vms`, `diff --starts` and `report`.
// Times are in microseconds since 1970.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "tools/vxs/diagnosis/rules/diagnosis.hh"
#include "tools/vxs/diagnosis/rules/instance_history.hh"
#include "tools/vxs/output/json.hh"

namespace vxs::tools {

/// Formats a duration, for example "777 ms", "4.4 s", "35 min" or "12 d".
[[nodiscard]] std::string format_elapsed(std::int64_t us);
/// Formats a local date and time: "2026-12-19 22:35:14.328".
[[nodiscard]] std::string format_timestamp_ms(std::int64_t time_us);
/// Formats a local time of day: "22:35:14.328".
[[nodiscard]] std::string format_time_of_day(std::int64_t time_us);

/// Escapes newlines and tabs, the only control characters that Output does not escape. Use it for
/// text that guests or clients control, such as states, error messages and program names.
[[nodiscard]] std::string escape_line_breaks(std::string_view text);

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
[[nodiscard]] Json instance_json(const diagnosis::InstanceHistory& instance);
/// Returns a "cause" object, or null if nothing failed.
[[nodiscard]] Json cause_json(const diagnosis::Diagnosis& diagnosis);
/// Returns a "device" object in which "steps" is null.
[[nodiscard]] Json device_json(const diagnosis::Device& device,
                               const diagnosis::Diagnosis& diagnosis);

}  // namespace vxs::tools
