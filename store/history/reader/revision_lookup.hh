// Resolves revisions to commits.
#pragma once

#include <optional>
#include <string_view>

#include "store/base/result.hh"
#include "store/history/reader/commit.hh"
#include "store/history/reader/repository.hh"
#include "store/history/reader/revision.hh"

namespace vxs::store::reader {

/// Returns the commit that holds the tree at `revision`:
/// - For a sequence number, the newest non-structural commit on `main` that is not after it. If the
///   number is inside a squashed commit, that commit is returned, and its tree also includes the
///   later records.
/// - For a time, the most likely candidate of locate_time().
/// - For a commit ID, that commit.
///
/// Errors: missing_moment() (beyond either end, expired, or a number in a gap), kNotFound (an
/// unknown ID), kInvalid (ambiguous ID), kIo.
[[nodiscard]] Result<ObjectId> resolve_revision(const Repository& repository,
                                                const Revision& revision);

/// Parses any revision: the forms of parse_simple_revision() or the name of a pin, followed by any
/// number of Git's ancestry suffixes (^, ^N, ~, ~N). Pins and ancestors are returned as commit IDs.
/// Reports a limit for a time after the end of the history. In a saved or ingested history, ages
/// and times without a date are relative to that end. Errors: kInvalid (invalid syntax, an unknown
/// pin or a mistyped time), kNotFound (no such ancestor), kIo.
[[nodiscard]] Result<Revision> parse_revision(const Repository& repository, std::string_view text);

/// Returns the sequence number of the last record that the history has processed. Errors: kNotFound
/// (no commits yet), kIo.
[[nodiscard]] Result<Seq> last_recorded_seq(const Repository& repository);

/// Returns the commit for exactly the record `seq`, either on `main` or, for a failed transaction,
/// off `failed`. For a merged transaction this is the merge commit. For a squashed or
/// aggregated record it is the enclosing commit (see find_record()). Errors: kNotFound,
/// kIo.
[[nodiscard]] Result<ObjectId> find_seq(const Repository& repository, Seq seq);

/// Returns the record `seq` as walk_log() presents it. Errors: those of find_seq().
[[nodiscard]] Result<HistoryCommit> read_record(const Repository& repository, Seq seq);

/// Returns the oldest commit of the history, which may be a boundary beyond a hole. Errors:
/// kNotFound (empty history), kIo.
[[nodiscard]] Result<CommitHead> oldest_commit(const Repository& repository);

}  // namespace vxs::store::reader
