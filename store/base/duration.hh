// Parsing and formatting of durations, shared by the configuration and all command lines.
#pragma once

#include <chrono>
#include <optional>
#include <string>
#include <string_view>

namespace vxs {

inline constexpr std::chrono::milliseconds kMaxDuration = std::chrono::days(36'600);

/// Parses a duration such as "500ms", "20s", "2h30m", "1.5h" or "7 days". The units are those of
/// systemd.time(7) from milliseconds to years. The unit is mandatory, except for "0". Returns
/// nullopt if the text is invalid, or the duration is between 0 and 1 ms or above kMaxDuration.
[[nodiscard]] std::optional<std::chrono::milliseconds> parse_duration(std::string_view text);

/// Formats a duration exactly, in the largest possible unit: "0", "1500ms", "20s", "7d".
/// parse_duration() accepts the result.
[[nodiscard]] std::string format_duration(std::chrono::milliseconds duration);

/// The valid values of a setting. Both limits are inclusive.
struct DurationRange {
  std::chrono::milliseconds min{0};
  std::chrono::milliseconds max = kMaxDuration;

  /// Like parse_duration(), but also returns nullopt for a duration outside the range.
  [[nodiscard]] std::optional<std::chrono::milliseconds> parse(std::string_view text) const;
  /// Describes the valid values, to follow "expected " in an error message.
  [[nodiscard]] std::string describe() const;
};

}  // namespace vxs
