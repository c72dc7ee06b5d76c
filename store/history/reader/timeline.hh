// Maps times to positions on `main` (docs/reference/revisions.md, "Clock errors").
//
// The order of commits is certain, but their timestamps are not. A brief error of the clock leaves
// a step back, and a matching jump forward before or after it. The commits between the two are
// *misdated*: they were made at unknown times between their neighbours. Times are microseconds
// since 1970.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "store/base/result.hh"
#include "store/history/reader/commit.hh"
#include "store/history/reader/repository.hh"

namespace vxs::store::reader {

/// A clock that stays wrong for longer than this is believed.
inline constexpr std::int64_t kBriefErrorUs = 86'400'000'000;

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

/// Finds the end of the period from `from_us` to `to_us`, which are as in Revision. An empty period
/// (`to_us` is `from_us` - 1) selects the moment before `from_us`. This is the only mapping from a
/// time to a revision. Errors: kNotFound (no commits yet), kIo, and those of
/// Repository::report_ambiguity(), which is called if there are several candidates.
[[nodiscard]] Result<TimePosition> locate_time(const Repository& repository, std::int64_t from_us,
                                               std::int64_t to_us);

/// Consecutive misdated commits.
struct MisdatedRange {
  Seq first_seq = 0, last_seq = 0;
  std::int64_t time_us = 0;  ///< The time of an adjacent commit that is not misdated.
};
/// Returns the ranges in order. Those before `since_us` may be missing. Errors: kNotFound, kIo.
[[nodiscard]] Result<std::vector<MisdatedRange>> find_misdated(const Repository& repository,
                                                               std::int64_t since_us);
/// Returns the time of the range that contains `seq`, or `time_us` if there is none.
[[nodiscard]] std::int64_t corrected_time(const std::vector<MisdatedRange>& ranges, Seq seq,
                                          std::int64_t time_us);

/// Returns the time that the history had reached with `commit`. That is later than its timestamp if
/// 0.3.0 backdated it for an over-quota guest, or if the clock had lost its setting. Errors: kIo.
[[nodiscard]] Result<std::int64_t> time_reached(const Repository& repository, CommitHead commit);

}  // namespace vxs::store::reader
