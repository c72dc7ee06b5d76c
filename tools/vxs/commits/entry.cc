#include "tools/vxs/commits/entry.hh"

#include <fmt/format.h>

#include <algorithm>

#include "protocol/escape.hh"
#include "store/base/result.hh"
#include "store/base/text.hh"
#include "store/history/format/change_description.hh"
#include "store/history/format/subject.hh"
#include "store/history/reader/requests.hh"
#include "store/history/reader/revision_lookup.hh"
#include "store/xen/place.hh"
#include "tools/vxs/commits/entry_summary.hh"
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

/// Names an operation on xenopsd's directories, whose nodes version 0.3.0 only counted.
std::optional<std::string> name_xenopsd_operation(const reader::HistoryCommit& commit,
                                                  reader::VmLabels& labels) {
  const auto has_uuid = [](const store::RequestTrailer& request) {
    return !xen::parse(request.path).uuid.empty();
  };
  if (!commit.message.transaction || commit.record_range() ||
      std::ranges::none_of(commit.message.requests, has_uuid))
    return std::nullopt;
  const reader::CommitView view(commit);
  const store::MessageParts& parts = view.parts();
  const store::XenOperation operation = store::describe_changes(parts.changes, parts).operation;
  // The operations on a whole VM have always had names.
  if (operation.preposition.empty()) return std::nullopt;
  if (change_subject(commit).find(operation.text) != std::string_view::npos) return std::nullopt;
  return fmt::format("{}: {} {} {}", store::format_actor(parts), operation.text,
                     operation.preposition, labels.label(commit, operation.domid));
}

}  // namespace

std::string commit_client(const reader::HistoryCommit& commit, reader::VmLabels& labels) {
  const reader::CommitConnection connection = reader::connection_of(commit);
  if (connection.command.empty() || !reader::domain_of(commit))
    return commit_author(commit, labels);
  return escape_line_breaks(format_process(connection, commit.started_by()));
}

std::string short_commit_id(const reader::HistoryCommit& commit) {
  return commit.id.hex().substr(0, kShortIdLength);
}

std::string_view change_subject(const reader::HistoryCommit& commit) {
  const auto parts = split_once(commit.subject, ": ");
  const bool has_prefix =
      parts && commit.is_merge() && commit.message.transaction && !commit.is_failed_transaction();
  return has_prefix ? parts->second : std::string_view(commit.subject);
}

std::string display_subject(const reader::HistoryCommit& commit, reader::VmLabels& labels) {
  const std::string_view stored = change_subject(commit);
  const std::size_t prefix_size = commit.is_failed_transaction() ? stored.find(": ") + 2 : 0;
  if (const auto operation = name_xenopsd_operation(commit, labels))
    return std::string(stored.substr(0, prefix_size)) + *operation;
  const auto& requests = commit.message.requests;
  const bool lacks_requests = commit.is_failed_transaction() && requests.empty();
  // Version 0.3.0 named a stray write after the domain or device whose directory it recreated.
  const bool is_stray_write =
      !commit.record_range() &&
      std::ranges::count(requests, false, &store::RequestTrailer::implicit) == 1 &&
      std::ranges::any_of(requests,
                          [](const store::RequestTrailer& request) {
                            if (!request.implicit) return false;
                            const xen::Place place = xen::parse(request.path);
                            return (place.area == xen::Area::kDomain && place.subpath.empty()) ||
                                   (place.is_in_device_end() && place.key.empty());
                          }) &&
      stored.find('/') == std::string_view::npos;
  if (!lacks_requests && !is_stray_write) return std::string(stored);
  const EntrySummary summary = summarise_entry(commit, labels);
  return fmt::format("{}{}: {}", stored.substr(0, prefix_size), summary.author, summary.with_vm());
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
  if (commit.event() == store::Op::kRefused && reader::domain_of(commit)) {
    const EntrySummary summary = summarise_entry(commit, labels);
    out.write(Colour::kCyan, summary.author.empty() ? summary.vm : summary.author);
    out.write(": " + summary.description);
    return;
  }
  if (lists_keys(commit) && !commit.is_failed_transaction()) {
    const EntrySummary summary = summarise_entry(commit, labels);
    out.write(Colour::kCyan, summary.author);
    out.write(summary.vm.empty() ? ": " : ": " + summary.vm + ' ');
    out.write(summary.is_error ? Colour::kRed : Colour::kNone, summary.description);
    return;
  }
  const std::string subject = display_subject(commit, labels);
  const std::size_t space = std::min(subject.find(' '), subject.size());
  out.write(Colour::kCyan, subject.substr(0, space));
  out.write(subject.substr(space));
  if (const std::string errors = list_errors(labels.repository(), commit); !errors.empty()) {
    out.write(Colour::kRed, ": " + errors);
  }
}

void write_entry_line(Output& out, const reader::HistoryCommit& commit, reader::VmLabels& labels) {
  const Seq seq = commit.seq();
  out.write(Colour::kYellow, fmt::format("{:>8}", seq == 0 ? "-" : std::to_string(seq)));
  out.write(Colour::kDim,
            fmt::format("  {}  {}  ", format_commit_time(commit), short_commit_id(commit)));
  write_subject(out, commit, labels);
}

std::vector<StyledText> format_requests(const reader::HistoryCommit& commit) {
  std::vector<StyledText> lines;
  lines.reserve(commit.message.requests.size());
  for (const auto& request : commit.message.requests) {
    lines.push_back({Colour::kNone, "    " + request.format()});
  }
  return lines;
}

std::string change_op(const reader::NodeChange& change) {
  if (change.created && change.removed) return "replace";
  if (change.created) return "create";
  if (change.removed) return "rm";
  if (change.value_changed()) return change.perms_changed() ? "write_perms" : "write";
  return "perms";
}

std::vector<StyledText> format_change(const reader::NodeChange& change) {
  std::vector<StyledText> lines;
  const auto add_line = [&](Colour colour, char marker, const std::string& text) {
    lines.push_back({colour, fmt::format("    {} {}", marker, change.path) + text});
  };
  if (change.removed) {
    add_line(Colour::kRed, '-', " = " + display_value(*change.old_value));
  }
  if (change.created) {
    add_line(Colour::kGreen, '+',
             fmt::format(" = {} ({})", display_value(*change.new_value),
                         display_permissions(change.new_perms)));
    return lines;
  }
  if (change.removed) return lines;
  if (change.value_changed()) {
    add_line(Colour::kYellow, '~',
             fmt::format(": {} → {}", display_value(*change.old_value),
                         display_value(*change.new_value)));
  }
  if (change.perms_changed()) {
    add_line(Colour::kMagenta, 'p',
             fmt::format(": {} → {}", display_permissions(change.old_perms),
                         display_permissions(change.new_perms)));
  }
  return lines;
}

void write_change(Output& out, const reader::NodeChange& change) {
  for (const StyledText& line : format_change(change)) write_line(out, line);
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

}  // namespace vxs::tools
