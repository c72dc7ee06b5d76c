// How commits and changes of nodes look, as text and as JSON. `log`, `show`, `diff` and `conflicts`
// share it.
#pragma once

#include <string>
#include <vector>

#include "store/history_reader/change_log.hh"
#include "store/history_reader/requests.hh"
#include "store/history_reader/tree_diff.hh"
#include "store/history_reader/vm.hh"
#include "tools/vxs/context.hh"
#include "tools/vxs/json.hh"

namespace vxs::tools {

/// Who did it: "xl", "vif-bridge" for the xenstore-write that it called, "web1 (dom7)", "dom0
/// kernel", "daemon".
[[nodiscard]] std::string who_did(const reader::HistoryCommit& commit, reader::VmLabels& labels);

/// "xl[7963]", and of an xenstore-write the script that called it, if `starter` (Started-By) says
/// so; any bytes.
[[nodiscard]] std::string process_of(const reader::CommitConnection& connection,
                                     std::string_view starter);

/// "  1234  2026-11-22 07:24:05  1a2b3c4d5e  dom5 write …" without a newline.
void write_entry_line(Output& out, const reader::HistoryCommit& commit, reader::VmLabels& labels);

/// Writes the commit's subject without a newline, or its keys and values if lists_keys() is true.
void write_subject(Output& out, const reader::HistoryCommit& commit, reader::VmLabels& labels);

/// "READ /a conflicts with #8 by dom3", as far as it is known.
[[nodiscard]] std::string describe_cause(const reader::HistoryCommit& failed,
                                         const reader::ConflictCause& cause,
                                         reader::VmLabels& labels);

/// One change on a line of its own, indented: "+" made, "-" removed, "~" another value, "p" other
/// permissions.
void write_change(Output& out, const reader::NodeChange& change);

/// What one record of a folded commit lists, a line for each request: its trees show the other
/// records' changes too.
void write_listed(Output& out, const reader::HistoryCommit& commit);

/// The op of a change: create, write, rm, perms; several with "+" between.
[[nodiscard]] std::string change_op(const reader::NodeChange& change);
[[nodiscard]] Json change_json(const reader::NodeChange& change);

/// The object of --json: seq, commit, time, who, vm, what, domid, connection, op, paths,
/// transaction, conflicts_with, and more. Reads trees only if the commit does not list its
/// requests. `with_changes` adds "changes". One record of a folded commit has "folded" and
/// "requests" instead. Errors: kUnreadable.
[[nodiscard]] reader::ReadResult<Json> entry_json(const reader::Repository& repository,
                                                  const reader::LogEntry& entry,
                                                  reader::VmLabels& labels, bool with_changes);

/// What a commit changed against its first parent, at and below `path`. Errors: kUnreadable.
[[nodiscard]] reader::ReadResult<void> commit_changes(
    const reader::Repository& repository, const reader::HistoryCommit& commit,
    std::string_view path, const std::function<bool(const reader::NodeChange&)>& visit);

}  // namespace vxs::tools
