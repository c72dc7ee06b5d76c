// Moments of the history, and the commits that have them.
#pragma once

#include <optional>
#include <string_view>

#include "store/history_reader/commit.hh"
#include "store/history_reader/moment.hh"
#include "store/history_reader/repository.hh"

namespace vxs::store::reader {

[[nodiscard]] ReadResult<HistoryCommit> read_commit(const Repository& repository,
                                                    const ObjectId& id);
/// The last commit of an epoch; nothing if it went, or was not cloned, or `epoch` is 0.
[[nodiscard]] std::optional<ObjectId> epoch_end(const Repository& repository, Seq epoch);
/// Reads the head of commit `id`. Where main goes on from the branch `minutes` and the epoch before
/// is still there, reads that epoch's last commit instead, which has the same tree. So following
/// first parents visits all single commits that exist.
[[nodiscard]] ReadResult<CommitHead> read_commit_head(const Repository& repository,
                                                      const ObjectId& id);

/// The commit whose tree is the one of the moment: the newest on main whose Seq is not above it (no
/// split; for one within a folded commit that commit, whose tree has later records of the fold
/// too); the last to happen before a time, whatever the clock said to others; for a commit id that
/// commit. Errors: kNotFound (before the first commit, a Seq history has not reached or that fell
/// into a gap, no such commit), kUsage (ambiguous id), kUnreadable.
[[nodiscard]] ReadResult<ObjectId> resolve_moment(const Repository& repository,
                                                  const Moment& moment);

/// Parses any revision: the forms of parse_moment() or the name of a pin, followed by any number of
/// Git's ancestry suffixes (^, ^N, ~, ~N). Pins and ancestors are returned as commit IDs.
/// Errors: kUsage (invalid syntax or unknown pin), kNotFound (no such ancestor), kUnreadable.
[[nodiscard]] ReadResult<Moment> parse_revision(const Repository& repository,
                                                std::string_view text);

/// The commit made for exactly this Seq: on main, or a failed transaction under refs/conflicts. For
/// a merged transaction the one on main, the merge. For a folded record the commit that holds it
/// (fold.hh). Errors: kNotFound, kUnreadable.
[[nodiscard]] ReadResult<ObjectId> find_seq(const Repository& repository, Seq seq);

}  // namespace vxs::store::reader
