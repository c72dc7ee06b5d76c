// The boundaries of the history: the commits in the file `shallow`, whose parents have expired.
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
#include "store/history/reader/commit_chain.hh"
#include "store/history/reader/repository.hh"

namespace vxs::store::reader {

/// The changes that are missing before a boundary. Times are microseconds since 1970.
struct ExpiredRange {
  ObjectId boundary{};
  Seq first_seq = 0, last_seq = 0;         ///< Inclusive. `first_seq` is 0 unless this is a hole.
  std::optional<std::int64_t> start_us{};  ///< For a hole, the time of the commit before it.
  std::int64_t end_us = 0;                 ///< The time of the boundary.

  /// Returns a sentence such as "older history has expired, up to #17 at 2026-11-22 07:24:05".
  [[nodiscard]] std::string describe() const;
};

/// Returns the expired ranges of the chain from `newest` that overlap the sequence numbers and
/// times of `query`, newest first. This is cheap after a walk with the same bounds. Errors: kIo.
[[nodiscard]] Result<std::vector<ExpiredRange>> find_expired(const Repository& repository,
                                                             const ObjectId& newest,
                                                             const ChainQuery& query = {});

/// Returns the expired range of `main` that contains the record `seq`, if any. Errors: kIo.
[[nodiscard]] Result<std::optional<ExpiredRange>> find_expired_record(const Repository& repository,
                                                                      Seq seq);

}  // namespace vxs::store::reader
