// Presents the records inside a squashed or aggregate commit as individual commits. A squashed
// commit lists each of its records; an aggregate commit lists one for each changed node. See
// docs/reference/git-format.md.
#pragma once

#include <optional>
#include <vector>

#include "store/history/reader/commit.hh"

namespace vxs::store::reader {

/// Returns the records of a squashed or aggregate commit, newest first. Each has its own subject,
/// time and message fields, shares the ID, tree and parents of `commit`, and has `enclosing_range`
/// set. For any other commit, returns just that commit.
[[nodiscard]] std::vector<HistoryCommit> expand_records(const HistoryCommit& commit);

/// Returns the record of `commit` with sequence number `seq`, or nullopt if there is none.
[[nodiscard]] std::optional<HistoryCommit> find_record(const HistoryCommit& commit, Seq seq);

/// Returns false if the commit's request list proves that it changed no node at or below `path`.
/// Removing an ancestor counts as a change. Always true for "/".
[[nodiscard]] bool may_touch(const HistoryCommit& commit, std::string_view path);

}  // namespace vxs::store::reader
