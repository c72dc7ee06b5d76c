// Measures the disk usage and age of each retention tier of the history. See
// docs/reference/git-format.md.
#pragma once

#include <cstdint>
#include <optional>

#include "store/base/result.hh"
#include "store/history/reader/repository.hh"

namespace vxs::store::reader {

/// Disk usage of one tier: `main` with its epochs, `rollup/1m`, or `rollup/1h`.
struct TierSize {
  std::uint64_t bytes = 0;            ///< Total size of the tier's packs.
  std::optional<std::int64_t> since;  ///< Start of the tier in seconds since 1970, if known.
  double bytes_per_day = 0;           ///< Growth rate; 0 if unknown.
};

struct HistorySize {
  TierSize changes, minutes, hours;
};

/// Measures the history from pack sizes and state files that only the daemon's own repository has,
/// without walking the commits. `now` is in seconds since 1970. Errors: kNotFound (the repository
/// is a clone), kIo.
[[nodiscard]] Result<HistorySize> measure_history(const Repository& repository, std::int64_t now);

}  // namespace vxs::store::reader
