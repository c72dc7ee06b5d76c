// Maps times to positions on `main` (docs/reference/revisions.md, "Clock errors").
//
// The order of commits is certain, but their dates are not. A *step* is a pair of consecutive
// commits whose dates go back, and a *pass* is a pair whose dates go forward over the requested
// time. The dates of an unset clock are skipped. No date is ever corrected.
//
// 1. The first commit of each pass is a candidate. The newest is the most likely.
// 2. There is a step between any two passes. If only one of them is about as long as that step, it
//    is a jump of the clock. Otherwise one wrong date could make years ambiguous.
// 3. If a step has a date within a pass, the dates around the time are out of order, and the commit
//    before the step is a candidate too. The size of the step limits the times that it affects.
//
// Times are microseconds since 1970.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "store/base/result.hh"
#include "store/history/reader/commit.hh"
#include "store/history/reader/repository.hh"

namespace vxs::store::reader {

struct TimePosition {
  std::int64_t time_us = 0;  ///< The requested time.
  /// The commits that may have been the head at that time, the most likely first. Empty if the time
  /// is older than the history. The other fields refer to the first candidate.
  std::vector<CommitHead> candidates{};
  std::optional<CommitHead> next{};  ///< The commit after the candidate.
  bool has_later_before = false;     ///< A commit up to the candidate is dated after the time.
  bool has_earlier_after = false;    ///< A commit after the candidate is not.

  [[nodiscard]] ObjectId commit() const {
    return candidates.empty() ? ObjectId{} : candidates.front().id;
  }
  /// Returns true if comparing timestamps with the time divides the history at this position.
  [[nodiscard]] bool is_ordered() const noexcept { return !has_later_before && !has_earlier_after; }
  /// Returns "TIME is ambiguous, because the host's clock was changed: it may mean #7 or #9".
  [[nodiscard]] std::string describe_ambiguity() const;
};

/// Reports a limit for an ambiguous time. Errors: kRejected after
/// Repository::require_exact_times().
[[nodiscard]] Result<void> report_ambiguity(const Repository& repository,
                                            const TimePosition& position);

/// Finds the end of the period from `from_us` to `to_us`, which are as in Revision. An empty period
/// (`to_us` is `from_us` - 1) selects the moment before `from_us`. This is the only mapping from a
/// time to a revision. Errors: kNotFound (no commits yet), kIo, and those of
/// report_ambiguity(), which is called if there are several candidates.
[[nodiscard]] Result<TimePosition> locate_time(const Repository& repository, std::int64_t from_us,
                                               std::int64_t to_us);

/// Like locate_time(), but does not report an ambiguity.
[[nodiscard]] Result<TimePosition> locate_time_quietly(const Repository& repository,
                                                       std::int64_t from_us, std::int64_t to_us);

/// Returns the time that the history had reached with `commit`. That is later than its timestamp if
/// 0.3.0 backdated it for an over-quota guest, or if the clock had lost its setting. Errors: kIo.
[[nodiscard]] Result<std::int64_t> time_reached(const Repository& repository, CommitHead commit);

}  // namespace vxs::store::reader
