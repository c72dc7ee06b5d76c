#include "tools/vxs/commits/entry_summary.hh"

#include <algorithm>
#include <span>

#include "store/base/plural.hh"
#include "store/base/text.hh"
#include "store/history/format/change_description.hh"
#include "store/history/format/subject.hh"
#include "store/history/format/transaction_steps.hh"
#include "store/history/reader/change_log.hh"
#include "store/history/reader/requests.hh"
#include "store/xen/device.hh"
#include "tools/vxs/commits/refusal_summary.hh"
#include "tools/vxs/output/display.hh"

namespace vxs::tools {

namespace reader = store::reader;

namespace {

using store::ChangeDescription;

std::string join_with_commas(const std::vector<std::string>& names) {
  std::string text;
  for (const std::string& name : names) text += (text.empty() ? "" : ", ") + name;
  return text;
}

/// Describes a change to one device key, for example "vif0 backend 1→2 InitWait", "vif0
/// hotplug-status connected" or "vif0 frontend ring-ref 768".
std::string format_device_change(const ChangeDescription& action) {
  std::string text = action.device + ' ';
  if (action.key == "hotplug-status") return text + "hotplug-status " + std::string(action.value);
  text += action.is_frontend ? "frontend " : "backend ";
  if (action.key != "state") return text + std::string(action.key) + ' ' + action.node->value;
  const std::string_view state = xen::xenbus_state(action.value);
  return text + action.node->value + (state.empty() ? "" : " " + std::string(state));
}

std::string_view verb(store::ChangeKind kind) {
  switch (kind) {
    case store::ChangeKind::kCreate:
      return "create ";
    case store::ChangeKind::kWrite:
      return "write ";
    case store::ChangeKind::kRemove:
      return "rm ";
    case store::ChangeKind::kSetPerms:
      break;
  }
  return "perms ";
}

/// Commits with more keys than this are summarised.
constexpr std::ptrdiff_t kMaxListedKeys = 4;
/// Maximum displayed length of an error message, in bytes. It is limited because guests can write
/// these messages.
constexpr std::size_t kMaxErrorLength = 240;

bool sets_value(const store::FormattedChange& change) {
  return change.kind == store::ChangeKind::kCreate || change.kind == store::ChangeKind::kWrite;
}

/// Whether the change is an error report from a hotplug script or from xenbus_dev_error().
bool reports_error(const store::FormattedChange& change) {
  const std::string_view path = change.path;
  const std::string_view value = store::new_value(change);
  if (!sets_value(change) || value.empty() || value == R"("")") return false;
  if (path.ends_with("/hotplug-status")) return value == "error" || value == "busy";
  return path.ends_with("/hotplug-error") ||
         (path.ends_with("/error") && path.find("/error/") != std::string_view::npos);
}

bool should_list_keys(const reader::CommitView& view, const ChangeDescription& action) {
  const store::MessageParts& parts = view.parts();
  if (parts.by_daemon || !view.complete()) return false;
  if (action.node != nullptr) return reports_error(*action.node);
  return action.kind == ChangeDescription::Kind::kNodes &&
         std::ranges::count(parts.changes, false, &store::FormattedChange::implicit) <=
             kMaxListedKeys;
}

/// Formats a value for display after its key: "=4", or " 3→4" if it replaced a non-empty value.
/// Commit messages truncate values, so error messages are read from the tree.
std::string format_key_value(const reader::Repository& repository,
                             const reader::HistoryCommit& commit,
                             const store::FormattedChange& change) {
  if (!commit.enclosing_range && reports_error(change) &&
      change.value.ends_with(store::kEllipsis)) {
    const reader::TreeView tree(repository, commit.tree);
    if (const auto node = tree.find(change.path); node && *node) {
      if (const auto value = tree.value(**node)) {
        return '=' + display_value(value->substr(0, kMaxErrorLength)) +
               std::string(value->size() > kMaxErrorLength ? store::kEllipsis : "");
      }
    }
  }
  const std::string_view value = store::new_value(change);
  const bool had_value = value.size() < change.value.size() && !change.value.starts_with(R"("")");
  return had_value || !sets_value(change) ? ' ' + change.value : '=' + std::string(value);
}

/// Fills in `summary` for a commit whose keys are listed. Keys are relative to the device if they
/// all belong to the same end of one device.
void list_keys(const reader::HistoryCommit& commit, const store::MessageParts& parts,
               reader::VmLabels& labels, EntrySummary& summary) {
  std::vector<ChangeDescription> actions;  // One for each key.
  for (const store::FormattedChange& change : parts.changes) {
    if (change.implicit) continue;
    ChangeDescription& action =
        actions.emplace_back(store::describe_changes(std::span(&change, 1), parts));
    action.node = &change;
    action.domid = store::affected_vm(change.path, parts);
  }
  const ChangeDescription& first = actions.front();
  const bool same_vm = std::ranges::all_of(
      actions, [&](const ChangeDescription& action) { return action.domid == first.domid; });
  const bool same_device =
      same_vm && std::ranges::all_of(actions, [&](const ChangeDescription& action) {
        return action.kind == ChangeDescription::Kind::kDevice && action.device == first.device &&
               action.is_frontend == first.is_frontend;
      });
  const DomId domid = same_vm ? first.domid.value_or(0) : DomId{0};
  if (domid != 0 && !(parts.origin.command.empty() && domid == parts.origin.domid)) {
    summary.vm = labels.label(commit, domid);
  }
  for (const ChangeDescription& action : actions) {
    const store::FormattedChange& change = *action.node;
    std::string text = same_device ? std::string(action.key) : labels.path(commit, change.path);
    if (!sets_value(change)) text.insert(0, verb(change.kind));
    if (change.kind != store::ChangeKind::kRemove) {
      text += format_key_value(labels.repository(), commit, change);
    }
    summary.keys.push_back(std::move(text));
    summary.is_error = summary.is_error || reports_error(change);
  }
  summary.description = join_with_commas(summary.keys);
  if (same_device) {
    summary.heading = first.device + (first.is_frontend ? " frontend" : " backend");
    summary.description = summary.heading + ' ' + summary.description;
  } else {
    summary.heading = plural(actions.size(), "node");
  }
}

/// Describes a transaction that lists no changes. Once the daemon has detected a conflict, it
/// records further requests only as steps.
std::string describe_steps(const reader::HistoryCommit& commit, reader::VmLabels& labels) {
  std::vector<store::StepTrailer> steps = store::expand_steps(commit.message).steps;
  std::erase_if(steps, [](const store::StepTrailer& step) {
    using enum store::Op;
    return !step.error.empty() || step.op() == kRead || step.op() == kDirectory ||
           step.op() == kGetPerms;
  });
  if (steps.empty() || !commit.message.conflict) return "no changes";
  const store::StepTrailer& first = steps.front();
  std::string text = std::string(first.verb) + ' ' + labels.path(commit, first.path);
  if (!first.value.empty()) text.append(" ").append(first.value);
  return steps.size() == 1 ? text : text + " and " + plural(steps.size() - 1, "more request");
}

}  // namespace

std::string EntrySummary::with_vm() const {
  if (vm.empty()) return description;
  // A path is the first word, or follows a verb.
  const std::string prefix = vm.substr(0, vm.rfind(" (")) + ':';
  std::string_view words = description;
  const bool names_vm = consume_until(words, ' ').starts_with(prefix) || words.starts_with(prefix);
  return names_vm ? description : vm + ' ' + description;
}

bool lists_keys(const reader::HistoryCommit& commit) {
  const reader::CommitView view(commit);
  const store::MessageParts& parts = view.parts();
  return should_list_keys(view, store::describe_changes(parts.changes, parts));
}

std::string list_errors(const reader::Repository& repository, const reader::HistoryCommit& commit) {
  // Avoid parsing the changes of the many commits that cannot contain an error.
  const auto may_be_error = [](std::string_view text) {
    return text.find("error") != std::string_view::npos ||
           text.find("busy") != std::string_view::npos;
  };
  if (std::ranges::none_of(commit.message.requests, [&](const store::RequestTrailer& request) {
        return may_be_error(request.path) || may_be_error(request.value);
      }))
    return {};
  const reader::CommitView view(commit);
  std::vector<std::string> errors;
  for (const store::FormattedChange& change : view.parts().changes) {
    if (!reports_error(change)) continue;
    errors.push_back(std::string(change.path.substr(change.path.rfind('/') + 1)) +
                     format_key_value(repository, commit, change));
  }
  return join_with_commas(errors);
}

std::string commit_author(const reader::HistoryCommit& commit, reader::VmLabels& labels) {
  // An ingested snapshot has nodes that any client may have written.
  if (!commit.message.domain && commit.source().is_ingested()) return "unknown";
  if (!reader::domain_of(commit)) return "daemon";
  const reader::CommitView view(commit);
  const store::MessageParts& parts = view.parts();
  if (parts.by_daemon || !parts.origin.command.empty()) return store::format_actor(parts);
  // Version 0.3.0 drops the client of a refusal that it finds in a later version's journal.
  if (parts.origin.domid == 0 && commit.event() == store::Op::kRefused &&
      !commit.message.connection.id)
    return "dom0";
  return parts.origin.domid == 0 ? "dom0 kernel" : labels.label(commit, parts.origin.domid);
}

EntrySummary summarise_entry(const reader::HistoryCommit& commit, reader::VmLabels& labels) {
  const auto label = [&](DomId domid) {
    // If the commit removed the VM, the name is taken from the parent's tree.
    return labels.label(commit, domid);
  };
  const auto domid = reader::domain_of(commit);
  if (const std::string_view event = commit.domain_event(); !event.empty() && domid) {
    const auto refusal = store::parse_refusal(event);
    if (refusal && (*domid == 0 || !commit.message.connection.command().empty())) {
      return {.author = commit_author(commit, labels),
              .vm = "",
              .description = describe_refusal(*refusal, commit, labels)};
    }
    return {
        .author = "",
        .vm = label(*domid),
        .description = refusal ? describe_refusal(*refusal, commit, labels) : std::string(event)};
  }
  const reader::CommitView view(commit, &labels.repository());
  const store::MessageParts& parts = view.parts();
  if (parts.changes.empty() && commit.message.transaction) {
    return {.author = commit_author(commit, labels),
            .vm = "",
            .description = describe_steps(commit, labels)};
  }
  if (parts.by_daemon || parts.changes.empty()) {
    return {.author = parts.by_daemon ? "daemon" : "",
            .vm = "",
            .description = parts.by_daemon ? std::string(store::subject_action(commit.subject))
                                           : commit.subject};
  }
  EntrySummary summary;
  summary.author = commit_author(commit, labels);
  const ChangeDescription action = store::describe_changes(parts.changes, parts);
  if (should_list_keys(view, action)) {
    list_keys(commit, parts, labels, summary);
    return summary;
  }
  summary.is_error = std::ranges::any_of(parts.changes, reports_error);
  // The message lists only the first changes, but its subject was made from all of them.
  if (!view.complete() && action.kind != ChangeDescription::Kind::kOperation) {
    std::string_view subject = store::subject_action(commit.subject);
    if (commit.is_merge() || commit.is_failed_transaction())
      subject = store::subject_action(subject);
    summary.description = subject;
    return summary;
  }
  if (action.domid && !(parts.origin.command.empty() && *action.domid == parts.origin.domid)) {
    summary.vm = label(*action.domid);
  }
  switch (action.kind) {
    case ChangeDescription::Kind::kOperation:
      summary.description = action.operation.text;
      break;
    case ChangeDescription::Kind::kDevice:
      summary.description = format_device_change(action);
      break;
    case ChangeDescription::Kind::kNode:
      summary.description =
          std::string(verb(action.node->kind)) + labels.path(commit, action.node->path);
      if (action.node->kind != store::ChangeKind::kRemove)
        summary.description += ' ' + action.node->value;
      break;
    case ChangeDescription::Kind::kNodes:
    case ChangeDescription::Kind::kNone:
      summary.description = store::summarise_nodes(parts);
  }
  return summary;
}

}  // namespace vxs::tools
