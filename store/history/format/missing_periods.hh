// The file vxenstored/missing (docs/reference/git-format.md, "Missing periods").
//
// The commits show which periods are missing (reader/boundary.hh). This file adds why epochs were
// removed, and when each gap was recorded. An entry is written before its event, so after a crash
// it can describe a period that still exists.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "protocol/ids.hh"
#include "store/base/result.hh"
#include "store/history/format/epochs.hh"
#include "store/state/loss_cause.hh"

namespace vxs::store {

/// Each cause has its own limit, so that a guest that provokes one cannot displace the others.
inline constexpr std::size_t kMaxPeriodsPerCause = 32;

/// Times are in microseconds since the Unix epoch, or 0 if they are unknown.
struct MissingPeriod {
  LossCause cause = LossCause::kUnknown;
  Seq first = 0, last = 0;  ///< Inclusive. Both are 0 if the numbering has restarted since.
  std::int64_t start_us = 0, end_us = 0;
  std::int64_t recorded_us = 0;  ///< For a gap, when the history continued.
  std::string boot_id{};         ///< The boot in which it continued, if known.
  /// For a removal, the earliest date of its changes. It precedes `start_us` if the clock was set
  /// back, of which no remaining commit may show a trace.
  std::int64_t earliest_us = 0;

  /// REQUIRES: the epoch has ended. If it has no records, `first` is greater than `last`.
  [[nodiscard]] static MissingPeriod of(const Epoch& epoch, LossCause cause);
  /// Returns "#5..#9, from TIME to TIME (REASON)", for the log.
  [[nodiscard]] std::string describe() const;
  friend bool operator==(const MissingPeriod&, const MissingPeriod&) = default;
};

/// Returns the periods in the order of their recording, and those of the epochs that are set
/// aside. A file that cannot be read contributes none.
[[nodiscard]] std::vector<MissingPeriod> read_missing_periods(RepositoryFiles& files);
/// Adds `period` to the list. It supersedes an interrupted attempt to record the same records, and
/// extends an adjacent removal with the same cause.
void add_missing_period(std::vector<MissingPeriod>& periods, MissingPeriod period);
/// Durably adds periods to the file. Repeating a call has no effect. Error: kIo.
[[nodiscard]] Result<void> record_missing_periods(RepositoryFiles& files,
                                                  std::span<const MissingPeriod> added);

[[nodiscard]] std::string format_missing_periods(std::span<const MissingPeriod> periods);
[[nodiscard]] std::vector<MissingPeriod> parse_missing_periods(std::string_view text);
/// Durably replaces the file, unless it is unchanged. Error: kIo.
[[nodiscard]] Result<void> write_missing_periods(RepositoryFiles& files,
                                                 std::span<const MissingPeriod> periods);

}  // namespace vxs::store
