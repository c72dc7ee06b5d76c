// Measures and formats how far back the history reaches.
#pragma once

#include <optional>
#include <string>

#include "store/base/result.hh"
#include "store/history/reader/disk_usage.hh"
#include "tools/vxs/context/context.hh"

namespace vxs::tools {

struct HistoryReach {
  reader::HistoryUsage usage;
  std::optional<reader::Projection> projection;
  reader::RetentionLimits limits{};

  /// Measures the history now, against the configured limits. Errors: kNotFound (a clone), kIo.
  [[nodiscard]] static Result<HistoryReach> measure(const Location& location);

  /// Returns the age of the start of `main`: "12 days".
  [[nodiscard]] std::string format_age() const;
  /// Returns "31 days at the current rate (max-size)".
  [[nodiscard]] std::string format_projection() const;

  // Each of these returns a sentence without its full stop, or "" if it does not apply.
  [[nodiscard]] std::string describe_missing_space() const;
  [[nodiscard]] std::string describe_clock_wait() const;
  [[nodiscard]] std::string describe_older_data() const;
};

/// Returns "max-size", "max-age" or "keep-free".
[[nodiscard]] const char* setting_name(reader::Projection::Limit limit) noexcept;
/// Formats a local time without the fraction of a second.
[[nodiscard]] std::string format_whole_seconds(std::int64_t time_us);
/// Returns the period of the changes: "2026-12-01 10:00:00 to 2026-12-02 09:12:45", or "... to now"
/// for the current epoch.
[[nodiscard]] std::string format_epoch_period(const reader::EpochUsage& epoch);

}  // namespace vxs::tools
