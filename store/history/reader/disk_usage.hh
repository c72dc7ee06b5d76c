// Measures the epochs of a history, and projects how far back it will reach
// (docs/reference/git-format.md, "Retention"). Times are in microseconds since the Unix epoch.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "store/base/result.hh"
#include "store/history/format/epochs.hh"

namespace vxs::store::reader {

struct EpochUsage {
  Epoch epoch;
  std::int64_t since_us = 0, until_us = 0;  ///< The current epoch lasts until the measurement.
  bool is_current = false;
  bool follows_hole = false;  ///< The changes just before this epoch are not in the history.
  std::uint64_t bytes = 0;    ///< Of its packs and index files, without superseded packs.
  std::vector<std::string> pins{};
};

struct HistoryUsage {
  std::vector<EpochUsage> epochs;  ///< Oldest first; never empty.
  std::uint64_t bytes = 0;
  std::int64_t since_us = 0;  ///< The start of `main`. Older epochs lie beyond a hole.
  /// The average growth of the epochs that were written in the last hour; 0 if unknown.
  double bytes_per_day = 0;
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

}  // namespace vxs::store::reader
