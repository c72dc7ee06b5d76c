// The boundaries of the history: the commits in the file `shallow`, whose parents are missing.
//
// A boundary is only a state, because its own change cannot be compared with a parent. Readers
// therefore see a snapshot in its place, with the same ID, tree, sequence number and time, but no
// author. If an older epoch survives beyond a hole, the snapshot is a gap, and its parent is that
// epoch's last commit. Only Repository::object() returns the stored commit.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "store/base/result.hh"
#include "store/history/format/missing_periods.hh"
#include "store/history/reader/commit_chain.hh"
#include "store/history/reader/repository.hh"
#include "store/history/reader/timeline.hh"

namespace vxs::store::reader {

/// The changes that are missing before a boundary or a gap commit. Times are microseconds since
/// 1970.
struct MissingRange {
  ObjectId boundary{};
  Seq first_seq = 0, last_seq = 0;         ///< Inclusive. `first_seq` is 0 unless this is a hole.
  std::optional<std::int64_t> start_us{};  ///< For a hole, the time of the commit before it.
  std::int64_t end_us = 0;                 ///< The time of the boundary.
  bool is_gap = false;  ///< Any changes in the range were never recorded; there may have been none.
  /// The parts of the range that overlap the query, with their causes, oldest first.
  std::vector<MissingPeriod> periods{};

  /// The distinct causes of `periods`; kUnknown if there are none.
  [[nodiscard]] std::vector<LossCause> causes() const;
  /// Describes causes().
  [[nodiscard]] std::string reason() const;
  /// Returns true if max-size and max-age are the only causes.
  [[nodiscard]] bool has_expired() const;
  /// Returns a sentence such as "older history has expired, up to #17 at TIME (REASON)".
  [[nodiscard]] std::string describe() const;
  /// Names the nearest revisions that the history has.
  [[nodiscard]] std::string advice() const;
  /// Returns the limit for a moment within this range.
  [[nodiscard]] Limit as_limit() const;
};

/// Returns the removed ranges of the chain from `newest` that overlap the sequence numbers and
/// times of `query`, newest first. This is cheap after a walk with the same bounds. Errors: kIo.
[[nodiscard]] Result<std::vector<MissingRange>> find_removed(const Repository& repository,
                                                             const ObjectId& newest,
                                                             const ChainQuery& query = {});

/// Like find_removed(), but also returns the gaps. Errors: kIo.
[[nodiscard]] Result<std::vector<MissingRange>> find_missing(const Repository& repository,
                                                             const ObjectId& newest,
                                                             const ChainQuery& query = {});

/// Returns the gap that `commit` ends, if any. Excludes boundaries, and the gaps of an ingested
/// history, which its caveats describe. Errors: kIo.
[[nodiscard]] Result<std::optional<MissingRange>> find_gap_before(const Repository& repository,
                                                                  const HistoryCommit& commit);

/// Returns true if `commit` is a reset, or a gap commit that hides one. Errors: kIo.
[[nodiscard]] Result<bool> ends_all_domains(const Repository& repository,
                                            const HistoryCommit& commit);

/// Reports a limit for each removed range that may contain the time of `position`,
/// because the clock was ahead at its start or behind at its end. No remaining commit shows that
/// step back. If the record of missing periods confirms it, the time is also reported as ambiguous.
/// Errors: kIo, and those of report_ambiguity().
[[nodiscard]] Result<void> report_misdated_removals(const Repository& repository,
                                                    const TimePosition& position);

/// Returns every period that `main` lacks, oldest first. This includes the recorded gaps whose
/// commits have been removed since. Errors: kIo.
[[nodiscard]] Result<std::vector<MissingPeriod>> list_missing_periods(const Repository& repository);

/// Returns the removed range of `main` that contains the record `seq`, if any. Errors: kIo.
[[nodiscard]] Result<std::optional<MissingRange>> find_removed_record(const Repository& repository,
                                                                      Seq seq);

}  // namespace vxs::store::reader
