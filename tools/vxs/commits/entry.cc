#include "tools/vxs/commits/entry.hh"

#include <fmt/format.h>

#include "protocol/escape.hh"
#include "store/base/numbers.hh"
#include "store/base/result.hh"
#include "store/history/format/subject.hh"
#include "store/history/reader/boundary.hh"
#include "store/history/reader/requests.hh"
#include "store/history/reader/revision_lookup.hh"
#include "tools/vxs/commits/entry_summary.hh"
#include "tools/vxs/commits/refusal_format.hh"
#include "tools/vxs/output/display.hh"
#include "tools/vxs/output/json.hh"

namespace vxs::tools {
namespace {

constexpr std::size_t kShortIdLength = 10;

/// Adds the value and permissions of the old or new side of a change.
void add_side(Json& json, const std::string& prefix, const std::optional<std::string>& value,
              const std::vector<protocol::PermEntry>& perms) {
  add_bytes(json, prefix + "value", value);
  json[prefix + "permissions"] = value ? Json(display_permissions(perms)) : Json();
}

/// Converts the process in a Connection: or Started-By: trailer. Returns null if there is none.
Json process_json(std::string_view process) {
  if (process.empty()) return {};
  const auto number = [&](std::string_view key) {
    return or_null(parse_integer<std::uint64_t>(store::process_field(process, key)));
  };
  return {{"host", or_null(store::process_field(process, "host"))},
          {"pid", number("pid")},
          {"uid", number("uid")},
          {"login_uid", number("login")},
          {"unit", or_null(store::process_field(process, "unit"))},
          {"command", or_null(store::process_field(process, "command"))}};
}

bool has_expired(const reader::Repository& repository, const store::ConflictTrailer& cause) {
  const auto range = reader::find_expired_record(repository, cause.seq.value_or(0));
  return range && *range;
}

Json conflict_json(const reader::Repository& repository, const reader::HistoryCommit& commit) {
  const auto cause = commit.message.conflict;
  if (!cause) return {};
  return {{"seq", or_null(cause->seq)},
          {"domid", or_null(cause->domid)},
          {"request", cause->request},
          {"path", cause->path},
          {"has_expired", has_expired(repository, *cause)}};
}

}  // namespace

std::string describe_cause(const reader::HistoryCommit& failed, const store::ConflictTrailer& cause,
                           reader::VmLabels& labels) {
  const std::string text = fmt::format("{} {} conflicts with ", cause.request, cause.path);
  if (!cause.seq) return text + "an unknown change from before a daemon restart";
  return text + fmt::format("#{}{} by {}", *cause.seq,
                            has_expired(labels.repository(), cause) ? " (expired)" : "",
                            cause.domid ? labels.label(failed, *cause.domid) : "an unknown domain");
}

std::string format_process(const reader::CommitConnection& connection,
                           std::string_view started_by) {
  const std::string_view caller = store::tool_caller(connection.command, started_by);
  const std::string_view process = caller.empty() ? connection.peer : caller;
  const std::string command(store::process_field(process, "command"));
  const std::string_view pid = store::process_field(process, "pid");
  std::string name = protocol::unescape(command).value_or(command);
  const std::string_view host = store::process_field(connection.peer, "host");
  if (pid.empty()) return name;
  return fmt::format("{}[{}]{}{}", name, pid, host.empty() ? "" : "@", host);
}

std::string format_commit_time(const reader::HistoryCommit& commit) {
  return commit.source().has_times() ? reader::format_local_time(commit.time_us) : "-";
}

Json commit_time_json(const reader::HistoryCommit& commit) {
  return commit.source().has_times() ? Json(reader::format_utc_time(commit.time_us)) : Json();
}

void write_subject(Output& out, const reader::HistoryCommit& commit, reader::VmLabels& labels) {
  if (store::is_refusal(commit.domain_event()) && reader::domain_of(commit)) {
    const EntrySummary summary = summarise_entry(commit, labels);
    out.write(Colour::kCyan, summary.vm);
    out.write(": " + summary.description);
    return;
  }
  if (lists_keys(commit)) {
    const EntrySummary summary = summarise_entry(commit, labels);
    out.write(Colour::kCyan, summary.author);
    out.write(summary.vm.empty() ? ": " : ": " + summary.vm + ' ');
    out.write(summary.is_error ? Colour::kRed : Colour::kNone, summary.description);
    return;
  }
  const std::size_t space = std::min(commit.subject.find(' '), commit.subject.size());
  out.write(Colour::kCyan, commit.subject.substr(0, space));
  out.write(commit.subject.substr(space));
  if (const std::string errors = list_errors(labels.repository(), commit); !errors.empty()) {
    out.write(Colour::kRed, ": " + errors);
  }
}

void write_entry_line(Output& out, const reader::HistoryCommit& commit, reader::VmLabels& labels) {
  const Seq seq = commit.seq();
  out.write(Colour::kYellow, fmt::format("{:>8}", seq == 0 ? "-" : std::to_string(seq)));
  out.write(Colour::kDim, fmt::format("  {}  {}  ", format_commit_time(commit),
                                      commit.id.hex().substr(0, kShortIdLength)));
  write_subject(out, commit, labels);
}

void write_requests(Output& out, const reader::HistoryCommit& commit) {
  for (const auto& request : commit.message.requests) out.write("    " + request.format() + "\n");
}

std::string change_op(const reader::NodeChange& change) {
  if (change.created && change.removed) return "replace";
  if (change.created) return "create";
  if (change.removed) return "rm";
  if (change.value_changed()) return change.perms_changed() ? "write_perms" : "write";
  return "perms";
}

void write_change(Output& out, const reader::NodeChange& change) {
  const auto write_line = [&](Colour colour, char marker, const std::string& text) {
    out.write(colour, fmt::format("    {} {}", marker, change.path) + text);
    out.write("\n");
  };
  if (change.removed) {
    write_line(Colour::kRed, '-', " = " + display_value(*change.old_value));
  }
  if (change.created) {
    write_line(Colour::kGreen, '+',
               fmt::format(" = {} ({})", display_value(*change.new_value),
                           display_permissions(change.new_perms)));
    return;
  }
  if (change.removed) return;
  if (change.value_changed()) {
    write_line(Colour::kYellow, '~',
               fmt::format(": {} → {}", display_value(*change.old_value),
                           display_value(*change.new_value)));
  }
  if (change.perms_changed()) {
    write_line(Colour::kMagenta, 'p',
               fmt::format(": {} → {}", display_permissions(change.old_perms),
                           display_permissions(change.new_perms)));
  }
}

Json change_json(const reader::NodeChange& change) {
  Json json{{"op", change_op(change)}, {"path", change.path}};
  add_side(json, "old_", change.old_value, change.old_perms);
  add_side(json, "new_", change.new_value, change.new_perms);
  return json;
}

Result<void> for_each_change(const reader::Repository& repository,
                             const reader::HistoryCommit& commit, std::string_view path,
                             const std::function<bool(const reader::NodeChange&)>& visit) {
  store::ObjectId parent_tree;  // A null ID stands for the empty tree.
  if (!commit.parents.empty()) {
    const auto parent = VXS_TRY(reader::read_commit_head(repository, commit.parents.front()));
    parent_tree = parent.tree;
  }
  return reader::diff_trees(reader::TreeView(repository, parent_tree),
                            reader::TreeView(repository, commit.tree), path, visit);
}

Result<Json> entry_json(const reader::Repository& repository, const reader::LogEntry& entry,
                        reader::VmLabels& labels, bool with_changes) {
  const reader::HistoryCommit& commit = entry.commit;
  reader::CommitRequests requests = reader::parse_requests(commit);
  const bool is_split_or_squashed =
      requests.category == "split" || commit.enclosing_range.has_value();
  Json changes = Json::array();
  if ((with_changes && !commit.enclosing_range) ||
      (!is_split_or_squashed && (!requests.complete || requests.requests.empty()))) {
    const bool collect_paths = !requests.complete || requests.requests.empty();
    if (collect_paths) requests.requests.clear();
    const auto result =
        for_each_change(repository, commit, "/", [&](const reader::NodeChange& change) {
          if (collect_paths)
            requests.requests.push_back({change_op(change), false, change.path, {}});
          if (with_changes) changes.push_back(change_json(change));
          return true;
        });
    VXS_TRY(result);
  }
  const reader::CommitConnection connection = reader::connection_of(commit);
  Json paths = Json::array();
  for (const auto& request : requests.requests) paths.push_back(request.path);
  const EntrySummary summary = summarise_entry(commit, labels);
  const auto refusal = store::parse_refusal(commit.domain_event());
  Json json{{"seq", or_null(commit.message.seq)},
            {"commit", commit.id.hex()},
            {"time", commit_time_json(commit)},
            {"author", or_null(summary.author)},
            {"vm_label", or_null(summary.vm)},
            {"description", summary.description},
            {"is_error", summary.is_error},
            {"domid", or_null(reader::domain_of(commit))},
            {"connection", or_null(connection.id)},
            {"op", or_null(snake_case(requests.category))},
            {"paths", std::move(paths)},
            {"transaction", or_null(commit.message.transaction)},
            {"conflicts_with", conflict_json(repository, commit)},
            {"refusal", refusal ? refusal_json(*refusal) : Json()},
            {"base_seq", or_null(commit.message.base_seq)},
            {"subject", commit.subject},
            {"process", process_json(connection.peer)},
            {"started_by", process_json(commit.started_by())},
            {"merge_commit", entry.merge.is_null() ? Json() : Json(entry.merge.hex())},
            {"squashed", nullptr},
            {"aggregated", nullptr},
            {"requests", nullptr},
            {"changes", nullptr}};
  if (commit.enclosing_range) {
    // "changes" stays null, because a tree diff would cover all records of the commit.
    json[commit.enclosing_range->is_aggregate ? "aggregated" : "squashed"] = {
        {"first_seq", commit.enclosing_range->first}, {"last_seq", commit.enclosing_range->last}};
    json["requests"] = Json::array();
    for (const auto& request : commit.message.requests)
      json["requests"].push_back(request.format());
  } else if (with_changes) {
    json["changes"] = std::move(changes);
  }
  return json;
}

}  // namespace vxs::tools
