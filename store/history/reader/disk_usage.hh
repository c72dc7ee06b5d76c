// Measures the epochs of a history, and projects how far back it will reach
// (docs/reference/git-format.md, "Retention"). Times are in microseconds since the Unix epoch.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "store/base/result.hh"
#include "store/history/format/expiry.hh"

namespace vxs::store::reader {

struct EpochUsage {
  Epoch epoch;
  std::int64_t since_us = 0, until_us = 0;  ///< The current epoch lasts until the measurement.
  bool is_current = false;
  bool follows_hole = false;  ///< The changes just before this epoch are not in the history.
  std::uint64_t bytes = 0;    ///< Of its packs and index files, without superseded packs.
  std::vector<std::string> pins{};

  /// The period of its changes, without the idle time before the first one.
  [[nodiscard]] std::int64_t first_change_us() const noexcept {
    return epoch.dates.empty() ? until_us : epoch.dates.oldest_us;
  }
  [[nodiscard]] std::int64_t last_change_us() const noexcept {
    return epoch.dates.empty() || is_current ? until_us : epoch.dates.newest_us;
  }
};

struct HistoryUsage {
  std::vector<EpochUsage> epochs;  ///< Oldest first; never empty.
  std::uint64_t bytes = 0;
  std::int64_t since_us = 0;  ///< The start of `main`. Older epochs lie beyond a hole.
  /// The average growth of the epochs that were written in the last hour; 0 if unknown.
  double bytes_per_day = 0;
  AgeClock clock{};  ///< At the time of the measurement, as if any wait were over.
  /// The uptime for which age expiry still waits after a jump of the clock, at most.
  std::int64_t clock_wait_us = 0;

  /// Returns the system time from which max-age counts for an epoch.
  [[nodiscard]] std::int64_t ages_from_us(const EpochUsage& each) const;
};

/// Measures the repository at `path` without reading any commit. Errors: kNotFound (it has no list
/// of epochs, like a clone), kIo.
[[nodiscard]] Result<HistoryUsage> measure_history(const std::string& path, std::int64_t now_us);

struct RetentionLimits {
  std::uint64_t max_size = 0;        ///< 0 for unlimited.
  std::int64_t max_age_seconds = 0;  ///< 0 for unlimited.
  /// The free disk space above keep-free, if it is known. May be negative.
  std::optional<std::int64_t> spare_bytes{};
};

struct Projection {
  enum class Limit : std::uint8_t { kMaxSize, kMaxAge, kDiskSpace };
  double days = 0;
  Limit limit = Limit::kMaxSize;  ///< The one that is reached first.
};

/// Estimates how far back `main` will reach at the current rate. Returns nullopt if the rate is
/// unknown or no limit applies.
[[nodiscard]] std::optional<Projection> project_retention(const HistoryUsage& usage,
                                                          const RetentionLimits& limits);

/// Returns the additional disk space without which the history would be suspended before it
/// reaches a limit. It is 0 if there is no max-size, or the free space is unknown.
[[nodiscard]] std::uint64_t missing_space(const HistoryUsage& usage, const RetentionLimits& limits);

/// Returns the oldest unpinned epoch that holds changes beyond max-age because it is longer than
/// that limit allows or was recorded late, or nullptr.
[[nodiscard]] const EpochUsage* find_older_data(const HistoryUsage& usage,
                                                const RetentionLimits& limits);

/// Returns the epochs that a writer with these limits would delete. `head_time_us` is the time of
/// the newest commit.
[[nodiscard]] std::map<EpochNumber, LossCause> preview_expiry(const HistoryUsage& usage,
                                                              const RetentionLimits& limits,
                                                              std::int64_t head_time_us);

}  // namespace vxs::store::reader
