// Lists the changes in the history, optionally filtered by path, domain, time or sequence number.
//
// Each change is reported exactly once, as with `git log --first-parent`. A merged transaction is
// represented by the merge commit, which shows its effect on `main`.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "protocol/ids.hh"
#include "store/base/result.hh"
#include "store/history/index/commit_keys.hh"
#include "store/history/reader/commit.hh"
#include "store/history/reader/commit_chain.hh"
#include "store/history/reader/repository.hh"

namespace vxs::store::reader {

/// Selects the changes on `main`, the transactions on `failed`, or both.
enum class LogSource : std::uint8_t { kApplied, kFailed, kAll };

/// A commit must satisfy all conditions that are set. Times are microseconds since 1970.
struct LogFilter {
  std::string path;                         ///< Canonical path; empty matches all paths.
  std::optional<std::int64_t> since_us;     ///< Earliest time, inclusive.
  Seq after_seq = 0;                        ///< Lower bound on the sequence number, exclusive.
  std::optional<DomId> domain;              ///< The domain that made the change.
  std::optional<std::int64_t> until_us{};   ///< Latest time, inclusive.
  std::optional<Seq> up_to_seq{};           ///< Upper bound on the sequence number, inclusive.
  std::vector<KeyPredicate> key_filters{};  ///< See ChainQuery::key_filters.
  IndexVisitor index_visitor{};             ///< See ChainQuery. Applies only to `main`.
  KeyPruner prune{};         ///< See ChainQuery. Must allow for the keys of all other conditions.
  TextFilter text_filter{};  ///< See ChainQuery. Applies only to `main`.
  LogSource source = LogSource::kApplied;
  bool only_transactions = false;
  bool only_overwrites = false;  ///< Only transactions that have an `Overwrote:` trailer.

  /// Returns true if a record is within the bounds on sequence numbers and times.
  [[nodiscard]] bool includes(Seq seq, std::int64_t time_us) const noexcept {
    return after_seq < seq && seq <= up_to_seq.value_or(seq) &&
           since_us.value_or(time_us) <= time_us && time_us <= until_us.value_or(time_us);
  }
  /// Returns a query that has only the bounds on sequence numbers and times.
  [[nodiscard]] ChainQuery range() const {
    return {
        .after_seq = after_seq, .up_to_seq = up_to_seq, .since_us = since_us, .until_us = until_us};
  }
};

/// Converts `since_us` into bounds that also hold for misdated changes. walk_log() does so by
/// itself. Errors: those of locate_time().
[[nodiscard]] Result<void> resolve_since(const Repository& repository, LogFilter& filter);
/// Sets the upper bounds to the end of a period, which is as in Revision. Unlike `until_us` alone,
/// they also hold for misdated changes. Errors: those of locate_time().
[[nodiscard]] Result<void> select_until(const Repository& repository, std::int64_t from_us,
                                        std::int64_t to_us, LogFilter& filter);

/// Returns the sequence number of the newest commit from `head` within the upper bounds of
/// `filter`, or 0 if there is none. Errors: kIo.
[[nodiscard]] Result<Seq> last_seq_within(const Repository& repository, const ObjectId& head,
                                          const LogFilter& filter);

/// Calls `visit` for each matching commit reachable from `head`, and from the current head of
/// `failed` if that is selected, newest first, until it returns false. The records of a squashed
/// commit are visited individually (see expand_records()). Markers and the oldest boundary are
/// omitted, and a hole is visited as a gap.
///
/// A path filter follows the node when it changes from a file to a directory or moves into a
/// bucket. It also matches writes of the same value, and the paths that a failed transaction read.
/// Errors: kIo.
[[nodiscard]] Result<void> walk_log(const Repository& repository, const ObjectId& head,
                                    const LogFilter& filter,
                                    const std::function<bool(const HistoryCommit&)>& visit);

/// Calls `visit` for each failed transaction in the range of `query`, newest first, until it
/// returns false. The key filters apply to the transactions. Errors: kIo.
[[nodiscard]] Result<void> walk_failed(const Repository& repository, const ChainQuery& query,
                                       const std::function<bool(const HistoryCommit&)>& visit);

/// Returns the domid in the `Domain:` trailer, or nullopt for the daemon's own changes and for
/// bookkeeping commits.
[[nodiscard]] std::optional<DomId> domain_of(const HistoryCommit& commit);

}  // namespace vxs::store::reader
