// Formats domain instances, times and durations for `why`, `vms`, `diff --starts` and `report`.
// Times are in microseconds since 1970.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "store/diagnosis/diagnosis.hh"
#include "store/diagnosis/life.hh"
#include "tools/vxs/json.hh"

namespace vxs::tools {

/// Formats a duration, for example "777 ms", "4.4 s", "35 min" or "12 d".
[[nodiscard]] std::string duration(std::int64_t us);
/// Formats a local date and time: "2026-12-19 22:35:14.328".
[[nodiscard]] std::string to_millisecond(std::int64_t time_us);
/// Formats a local time of day: "22:35:14.328".
[[nodiscard]] std::string clock_time(std::int64_t time_us);

/// Escapes newlines and tabs, the only control characters that Output does not escape. Use it for
/// text that guests or clients control, such as states, error messages and program names.
[[nodiscard]] std::string on_one_line(std::string_view text);

/// Returns the last name of the instance, or "" if it had none.
[[nodiscard]] std::string name_of(const diagnosis::Life& life);
/// Returns "web1 (dom7)", or "dom7" if the instance had no name. find_vm() accepts both forms.
[[nodiscard]] std::string label_of(const diagnosis::Life& life);
[[nodiscard]] std::int64_t begin_of(const diagnosis::Life& life);
/// Returns the time at which the instance was released or its domain path was removed, or nullopt
/// if neither happened.
[[nodiscard]] std::optional<std::int64_t> end_of(const diagnosis::Life& life);

/// Returns "connected", "failed" (the device caused the failure), "not_reached", "removed" or
/// "not_needed".
[[nodiscard]] std::string_view outcome_of(const diagnosis::Device& device,
                                          const diagnosis::Diagnosis& diagnosis);

/// Returns the fields that "vm" and "diagnosis" objects share.
[[nodiscard]] Json life_json(const diagnosis::Life& life);
/// Returns a "cause" object, or null if nothing failed.
[[nodiscard]] Json cause_json(const diagnosis::Diagnosis& diagnosis);
/// Returns a "device" object in which "steps" is null.
[[nodiscard]] Json device_json(const diagnosis::Device& device,
                               const diagnosis::Diagnosis& diagnosis);

}  // namespace vxs::tools
