// Formats values, times and durations for people to read. Times are in microseconds since 1970.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "protocol/permissions.hh"

namespace vxs::tools {

/// Formats a value for display on one line. The value is escaped and quoted if it is empty or
/// contains special characters.
[[nodiscard]] std::string display_value(std::string_view value);

/// Returns "n0,r5#1", or "unknown" for a node whose permissions were not in the ingested input.
[[nodiscard]] std::string display_permissions(std::span<const protocol::PermEntry> entries);

/// Formats a duration, for example "777 ms", "4.4 s", "35 min" or "12 d".
[[nodiscard]] std::string format_elapsed(std::int64_t us);
/// Formats a local date and time: "2026-12-19 22:35:14.328".
[[nodiscard]] std::string format_timestamp_ms(std::int64_t time_us);
/// Formats a local time of day: "22:35:14.328".
[[nodiscard]] std::string format_time_of_day(std::int64_t time_us);

/// Escapes newlines and tabs, the only control characters that Output does not escape. Use it for
/// text that guests or clients control, such as states, error messages and program names.
[[nodiscard]] std::string escape_line_breaks(std::string_view text);

}  // namespace vxs::tools
