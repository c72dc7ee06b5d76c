// Lists the changes in the history, optionally filtered by path, domain, time or sequence number.
//
// Each change is reported exactly once, as with `git log --full-history --no-merges`. A merged
// transaction is represented by its own commit, not by the merge commit.
#pragma once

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

/// A commit must satisfy all conditions that are set. Times are microseconds since 1970.
struct LogFilter {
  std::string path;                         ///< Canonical path; empty matches all paths.
  std::optional<std::int64_t> since_us;     ///< Earliest time, inclusive.
  Seq after_seq = 0;                        ///< Lower bound on the sequence number, exclusive.
  std::optional<DomId> domain;              ///< The domain that made the change.
  std::optional<std::int64_t> until_us{};   ///< Latest time, inclusive.
  std::optional<Seq> up_to_seq{};           ///< Upper bound on the sequence number, inclusive.
  std::vector<KeyPredicate> key_filters{};  ///< See ChainQuery::key_filters.
  IndexVisitor index_visitor{};             ///< See ChainQuery::index_visitor.

  /// Returns a query that has only the bounds on sequence numbers and times.
  [[nodiscard]] ChainQuery range() const {
    return {
        .after_seq = after_seq, .up_to_seq = up_to_seq, .since_us = since_us, .until_us = until_us};
  }
};

struct LogEntry {
  HistoryCommit commit;
  ObjectId merge;  ///< The merge commit on `main`; null if `commit` itself is on `main`.
};

/// Calls `visit` for each matching commit reachable from `head`, newest first, until it returns
/// false. The records of a squashed commit are visited individually (see expand_records()). A path
/// filter follows the node when it changes from a file to a directory or moves into a bucket.
/// Markers and the oldest boundary are omitted, and a hole is visited as a gap.
/// Errors: kIo.
[[nodiscard]] Result<void> walk_log(const Repository& repository, const ObjectId& head,
                                    const LogFilter& filter,
                                    const std::function<bool(const LogEntry&)>& visit);

/// Calls `visit` for each failed transaction in the range of `query`, newest first, until it
/// returns false. The key filters apply to the transactions. Errors: kIo.
[[nodiscard]] Result<void> walk_failed(const Repository& repository, const ChainQuery& query,
                                       const std::function<bool(const HistoryCommit&)>& visit);

/// Returns the domid in the `Domain:` trailer, or nullopt for the daemon's own changes and for
/// bookkeeping commits.
[[nodiscard]] std::optional<DomId> domain_of(const HistoryCommit& commit);

}  // namespace vxs::store::reader
