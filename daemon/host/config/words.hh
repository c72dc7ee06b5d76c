// The words options and the file share, and numbers read strictly.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "daemon/host/config/config.hh"

namespace vxs::config {

/// Upper limit for journal-max-size, guest-burst and guest-rate: 1 TiB.
inline constexpr std::uint64_t kMaxConfiguredSize = std::uint64_t{1} << 40U;

/// Each gives nothing for a word it does not know.
[[nodiscard]] std::optional<store::Durability> durability_from_word(std::string_view word) noexcept;
[[nodiscard]] std::optional<AfterReboot> after_reboot_from_word(std::string_view word) noexcept;
[[nodiscard]] std::optional<XenMode> xen_mode_from_word(std::string_view word) noexcept;
[[nodiscard]] std::optional<LogLevel> parse_log_level(std::string_view text) noexcept;
[[nodiscard]] std::optional<bool> on_off_from_word(std::string_view word) noexcept;

/// Parses a percentage ("5%"), a size ("500M", "2 GiB") or both, in either order. The size is
/// rounded up to whole MiB.
[[nodiscard]] std::optional<store::KeepFree> keep_free_from_word(std::string_view words);

/// Returns nullopt if the result does not fit.
[[nodiscard]] std::optional<std::uint32_t> round_up_to_mib(std::uint64_t bytes) noexcept;
/// Parses "SIZE/day", "SIZE/hour" or "0". Returns bytes per day, at most kMaxConfiguredSize.
[[nodiscard]] std::optional<std::uint64_t> parse_daily_rate(std::string_view text);
/// Like store::format_size(), but adds the byte count if rounding would hide a difference.
[[nodiscard]] std::string format_exact_size(std::uint64_t bytes);
[[nodiscard]] std::string_view to_string(LogLevel level) noexcept;

/// The word that the options use for a value; "default" for a value that has no word.
[[nodiscard]] std::string_view durability_word(store::Durability durability) noexcept;
[[nodiscard]] std::string_view after_reboot_word(AfterReboot after_reboot) noexcept;
[[nodiscard]] std::string_view xen_mode_word(XenMode xen) noexcept;
[[nodiscard]] std::string keep_free_word(store::KeepFree keep);

/// The words allowed, for error messages.
inline constexpr std::string_view kDurabilityWords = "memory, process, disk or quorum";
inline constexpr std::string_view kAfterRebootWords = "reset or restore";
inline constexpr std::string_view kXenWords = "auto, on or off";
inline constexpr std::string_view kLogLevelNames = "error, warning, info or debug";
inline constexpr std::string_view kTraceSwitchSyntax =
    "+ or - followed by obj, io, wrl, acc or tdb";
inline constexpr std::string_view kOnOffWords = "on or off";
inline constexpr std::string_view kKeepFreeWords =
    "a percentage up to 50% (\"5%\"), a size with a unit (\"500M\", \"2 GiB\") or both (\"5% 1G\")";

/// A whole decimal number 0..max and nothing else: no sign, no space.
[[nodiscard]] std::optional<std::uint32_t> parse_number(std::string_view text,
                                                        std::uint32_t max) noexcept;

/// True for "+io", "-obj" and so on: a sign and one of obj io wrl acc tdb.
[[nodiscard]] bool is_trace_switch(std::string_view text) noexcept;

}  // namespace vxs::config
