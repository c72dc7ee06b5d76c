// Formats and parses the timestamps in commit messages. Times are microseconds since the Unix
// epoch.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace vxs {

inline constexpr std::int64_t kSecondUs = 1'000'000;

/// Appends a time such as "2026-12-19T22:35:36.909123Z". Times before 1970 are clamped, as in git.
void append_utc_time(std::string& out, std::int64_t time_us);
/// Appends a time such as "1797719736.909123", the compact form used in Record lines.
void append_seconds(std::string& out, std::int64_t time_us);

/// These parse the two formats above. The fraction is optional and may have any number of digits.
/// They return nullopt for any other text.
[[nodiscard]] std::optional<std::int64_t> parse_utc_time(std::string_view text) noexcept;
[[nodiscard]] std::optional<std::int64_t> parse_seconds(std::string_view text) noexcept;

}  // namespace vxs
