// Formats commits and node changes as text and as JSON for `log`, `show` and `diff`.
#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include <nlohmann/json_fwd.hpp>

#include "store/base/result.hh"
#include "store/history/reader/change_log.hh"
#include "store/history/reader/requests.hh"
#include "store/history/reader/tree_diff.hh"
#include "store/history/reader/vm.hh"
#include "tools/vxs/context/context.hh"

namespace vxs::tools {

/// Formats the client process as "xl[7963]". For a helper such as xenstore-write, returns the
/// calling script instead if `started_by` (the Started-By trailer) identifies it. The result is
/// unescaped and may contain arbitrary bytes.
[[nodiscard]] std::string format_process(const reader::CommitConnection& connection,
                                         std::string_view started_by);

/// Like commit_author(), but with the process ID of a socket client: "xl[656]".
[[nodiscard]] std::string commit_client(const reader::HistoryCommit& commit,
                                        reader::VmLabels& labels);

[[nodiscard]] std::string short_commit_id(const reader::HistoryCommit& commit);
/// Returns the subject, without the prefix "merge transaction 7: " of a merge.
[[nodiscard]] std::string_view change_subject(const reader::HistoryCommit& commit);
/// Like change_subject(), but replaces a stored subject that does not name the write or operation.
[[nodiscard]] std::string display_subject(const reader::HistoryCommit& commit,
                                          reader::VmLabels& labels);

/// Returns the commit's local time, or "-" if it was ingested from a dump and so has none.
[[nodiscard]] std::string format_commit_time(const reader::HistoryCommit& commit);
/// Returns the commit's time in UTC, or null if it has none.
[[nodiscard]] nlohmann::ordered_json commit_time_json(const reader::HistoryCommit& commit);

/// Writes the sequence number, time, abbreviated commit ID and subject, without a newline.
void write_entry_line(Output& out, const reader::HistoryCommit& commit, reader::VmLabels& labels);

/// Writes the commit's subject without a newline, or its keys and values if lists_keys() is true.
/// A refused request is described in words.
void write_subject(Output& out, const reader::HistoryCommit& commit, reader::VmLabels& labels);

/// Formats a change as an indented line with a marker: "+" created, "-" removed, "~" value changed,
/// "p" permissions changed. A change that needs two markers takes two lines.
[[nodiscard]] std::vector<StyledText> format_change(const reader::NodeChange& change);
void write_change(Output& out, const reader::NodeChange& change);

/// Returns one line for each request in a record of a squashed or aggregate commit. A tree diff
/// cannot be used, because it would include the changes of the other records.
[[nodiscard]] std::vector<StyledText> format_requests(const reader::HistoryCommit& commit);

/// Returns the operation name of a change: create, write, rm, perms, write_perms or replace.
[[nodiscard]] std::string change_op(const reader::NodeChange& change);
[[nodiscard]] nlohmann::ordered_json change_json(const reader::NodeChange& change);

/// Calls `visit` for each change at or below `path` between the commit and its first parent, until
/// `visit` returns false. Errors: kIo, kDamaged.
[[nodiscard]] Result<void> for_each_change(
    const reader::Repository& repository, const reader::HistoryCommit& commit,
    std::string_view path, const std::function<bool(const reader::NodeChange&)>& visit);

}  // namespace vxs::tools
