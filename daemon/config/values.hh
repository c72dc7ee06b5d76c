// Parsing and formatting of the setting values shared by the command line and the configuration
// file.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "daemon/config/config.hh"
#include "store/base/duration.hh"

namespace vxs::config {

/// Upper limit for journal-max-size and guest-burst: 1 TiB.
inline constexpr std::uint64_t kMaxConfiguredSize = std::uint64_t{1} << 40U;
/// The range of the values in [timeout] and of --timeout.
inline constexpr DurationRange kTimeoutRange{.max = std::chrono::days(30)};

/// Each of these returns nullopt for an unknown name.
[[nodiscard]] std::optional<OnReboot> parse_on_reboot(std::string_view text) noexcept;
[[nodiscard]] std::optional<XenMode> parse_xen_mode(std::string_view text) noexcept;
[[nodiscard]] std::optional<HistoryStorage> parse_history_storage(std::string_view text) noexcept;
[[nodiscard]] std::optional<LogLevel> parse_log_level(std::string_view text) noexcept;
[[nodiscard]] std::optional<bool> parse_on_off(std::string_view text) noexcept;

/// Parses a percentage ("5%"), a size ("500MiB") or both, in either order. The size is
/// rounded up to whole MiB.
[[nodiscard]] std::optional<KeepFree> parse_space_limit(std::string_view spec);

/// Converts bytes to MiB, rounding up. Returns nullopt if the result does not fit.
[[nodiscard]] std::optional<std::uint32_t> round_up_to_mib(std::uint64_t bytes) noexcept;
/// Parses a duration in kTimeoutRange and rounds it up to whole seconds.
[[nodiscard]] std::optional<std::chrono::seconds> parse_timeout(std::string_view text);
/// Parses an integer, as C xenstored does, or a size if `quota` limits a number of bytes.
[[nodiscard]] std::optional<std::uint32_t> parse_quota(Quota quota, std::string_view text);
/// Describes the values that parse_quota() accepts, for error messages.
[[nodiscard]] std::string quota_syntax(Quota quota);
/// Like format_size(), but adds the byte count if rounding would hide a difference.
[[nodiscard]] std::string format_exact_size(std::uint64_t bytes);
[[nodiscard]] std::string_view to_string(LogLevel level) noexcept;

/// Returns the name used for a value on the command line, or "default" if it has none.
[[nodiscard]] std::string_view on_reboot_name(OnReboot on_reboot) noexcept;
[[nodiscard]] std::string_view xen_mode_name(XenMode xen) noexcept;
[[nodiscard]] std::string_view history_storage_name(HistoryStorage storage) noexcept;
[[nodiscard]] std::string format_space_limit(KeepFree limit);

/// Descriptions of the valid values, for error messages.
inline constexpr std::string_view kOnRebootNames = "reset or restore";
inline constexpr std::string_view kXenModeNames = "auto, on or off";
inline constexpr std::string_view kLogLevelNames = "error, warning, info or debug";
inline constexpr std::string_view kTraceSwitchSyntax =
    "+ or - followed by obj, io, wrl, acc or tdb";
inline constexpr std::string_view kOnOffNames = "on or off";
inline constexpr std::string_view kSpaceLimitSyntax =
    "a percentage up to 50% (\"5%\"), a size with a unit (\"500MiB\") or both (\"5% 1GiB\")";

/// Parses a decimal integer from 0 to `max`. Signs, spaces and trailing characters are rejected.
[[nodiscard]] std::optional<std::uint32_t> parse_number(std::string_view text,
                                                        std::uint32_t max) noexcept;

/// True for "+io", "-obj" and so on: a sign followed by obj, io, wrl, acc or tdb.
[[nodiscard]] bool is_trace_switch(std::string_view text) noexcept;

}  // namespace vxs::config
