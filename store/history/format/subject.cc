#include "store/history/format/subject.hh"

#include <algorithm>
#include <map>
#include <vector>

#include "protocol/escape.hh"
#include "store/base/plural.hh"
#include "store/base/text.hh"
#include "store/history/format/change_description.hh"
#include "store/history/format/commit_message.hh"
#include "store/xen/device.hh"
#include "store/xen/paths.hh"
#include "store/xen/place.hh"

namespace vxs::store {
namespace {

/// Returns the words before "transaction" in the subject of a merge or a failed transaction.
std::string_view transaction_prefix(const MessageParts& parts) noexcept {
  if (parts.attempt == nullptr) return "merge";
  const AttemptOutcome outcome = parts.attempt->outcome;
  return outcome == AttemptOutcome::kConflict ? "conflict in" : outcome_name(outcome);
}

std::string subject_path(std::string_view path, const MessageParts& parts) {
  const std::string domain_path = xen::domain_path(parts.origin.domid) + '/';
  if (!parts.by_daemon && path.starts_with(domain_path)) path.remove_prefix(domain_path.size());
  if (path.size() <= kMaxSubjectPath) return protocol::escaped(path);
  return std::string(kEllipsis) + protocol::escaped(path.substr(path.size() - kMaxSubjectPath));
}

/// Returns " on web2 (dom3)", or "" if that VM is the actor and so already starts the subject.
std::string format_on_vm(const MessageParts& parts, DomId domid) {
  const bool is_actor =
      !parts.by_daemon && parts.origin.command.empty() && parts.origin.domid == domid;
  return is_actor ? std::string() : " on " + vm_label(parts, domid);
}

/// Returns "set vif0 backend to InitWait on web2 (dom3)". Returns "" unless the key is a Xenbus
/// state or hotplug-status.
std::string describe_device_state(const MessageParts& parts, const ChangeDescription& description) {
  std::string text = "set " + description.device;
  if (description.key == "hotplug-status") {
    text.append(" hotplug-status to ").append(description.value);
  } else {
    const std::string_view state =
        description.key == "state" ? xen::xenbus_state(description.value) : "";
    if (state.empty()) return {};
    text.append(description.is_frontend ? " frontend to " : " backend to ").append(state);
  }
  return text + format_on_vm(parts, *description.domid);
}

/// Returns text such as "add vif0 to web2 (dom3)".
std::string describe_operation(const MessageParts& parts, const XenOperation& operation) {
  if (operation.preposition == "on") return operation.text + format_on_vm(parts, operation.domid);
  std::string text = operation.text + ' ';
  if (!operation.preposition.empty()) text.append(operation.preposition) += ' ';
  return text + vm_label(parts, operation.domid);
}

std::string describe_node(const MessageParts& parts, const FormattedChange& change) {
  std::string text = std::string(change_verb(change.kind)) + ' ' + subject_path(change.path, parts);
  if (change.kind != ChangeKind::kRemove && !change.value.empty()) text += ' ' + change.value;
  return text;
}

/// Returns the longest common prefix of `paths` that ends at a component boundary.
std::string_view common_directory(std::span<const std::string_view> paths) {
  std::string_view common = paths.front();
  for (const std::string_view path : paths) {
    std::size_t matched = 0;
    const std::size_t limit = std::min(common.size(), path.size());
    while (matched < limit && common[matched] == path[matched]) ++matched;
    const bool at_boundary =
        (matched == common.size() && (matched == path.size() || path[matched] == '/')) ||
        (matched == path.size() && common[matched] == '/');
    if (!at_boundary) {
      const std::size_t slash = common.substr(0, matched).rfind('/');
      matched = slash == std::string_view::npos ? 0 : slash;
    }
    common = common.substr(0, matched);
  }
  return common.empty() ? "/" : common;
}

std::vector<std::string_view> distinct_paths(std::span<const FormattedChange> changes) {
  std::vector<std::string_view> paths;
  paths.reserve(changes.size());
  for (const FormattedChange& change : changes) {
    if (!change.implicit) paths.push_back(change.path);
  }
  std::ranges::sort(paths);
  paths.erase(std::ranges::unique(paths).begin(), paths.end());
  return paths;
}

std::string format_under(std::string_view directory) {
  std::string text = " under ";
  if (directory.size() > kMaxSubjectPath) {
    text += kEllipsis;
    directory.remove_prefix(directory.size() - kMaxSubjectPath);
  }
  protocol::append_escaped(text, directory);
  return text;
}

/// Returns true if the directory is more specific than "/", a top-level directory or
/// "/local/domain".
bool is_specific(std::string_view directory) noexcept {
  return directory != xen::kDomainsPath && directory.find('/', 1) != std::string_view::npos;
}

/// Describes the directory that contains all changed nodes: " of vif0 backend on web2 (dom3)",
/// " of web2 (dom3) under /local/domain/3/data" or " under /tool".
std::string describe_directory(const MessageParts& parts, std::string_view directory,
                               bool follows_actor) {
  const xen::Place path = xen::parse(directory);
  if (!path.domid || parts.is_unconfirmed) return format_under(directory);
  const std::string vm = vm_label(parts, *path.domid);
  const std::string owner = follows_actor ? format_on_vm(parts, *path.domid) : " on " + vm;
  if (path.is_in_device_end()) {
    return " of " + escaped_device_name(path.device_class, path.device) +
           (path.side == xen::Side::kFrontend ? " frontend" : " backend") + owner;
  }
  // The path already shows the domid, so add the VM only if it has a name.
  const bool is_named = vm != domain_name(*path.domid);
  return (is_named && !owner.empty() ? " of " + vm : "") + format_under(directory);
}

/// Returns the part of an ordinary subject after "ACTOR: ".
std::string describe_action(const MessageParts& parts) {
  if (!parts.note.empty()) return protocol::escaped(parts.note);
  const ChangeDescription description = describe_changes(parts.changes, parts);
  switch (description.kind) {
    case ChangeDescription::Kind::kOperation:
      return describe_operation(parts, description.operation);
    case ChangeDescription::Kind::kDevice:
      if (std::string text = describe_device_state(parts, description); !text.empty()) return text;
      return describe_node(parts, *description.node);
    case ChangeDescription::Kind::kNode:
      return describe_node(parts, *description.node);
    case ChangeDescription::Kind::kNodes:
    case ChangeDescription::Kind::kNone:
      break;
  }
  return "update " + summarise_nodes(parts, true);
}

}  // namespace

std::string domain_name(DomId domid) { return "dom" + std::to_string(domid); }

std::string vm_label(std::string_view name, DomId domid) {
  return name.empty() ? domain_name(domid) : std::string(name) + " (" + domain_name(domid) + ')';
}

std::string vm_label(const MessageParts& parts, DomId domid) {
  if (domid == 0 || parts.lookup_vm_name == nullptr) return domain_name(domid);
  const std::string path = xen::domain_path(domid, "name");
  const auto name_change = std::ranges::find_if(parts.changes, [&](const FormattedChange& change) {
    return change.path == path && !change.value.empty() && change.kind != ChangeKind::kSetPerms;
  });
  const std::string name = name_change != parts.changes.end()
                               ? format_vm_name(new_value(*name_change), true)
                               : (*parts.lookup_vm_name)(domid);
  return vm_label(name, domid);
}

std::string format_seq_range(Seq first, Seq last) {
  return '#' + std::to_string(first) + "..#" + std::to_string(last);
}

std::string format_actor(const MessageParts& parts) {
  if (parts.by_daemon) return "daemon";
  const Origin& origin = parts.origin;
  if (origin.command.empty()) return vm_label(parts, origin.domid);
  const std::string_view caller = tool_caller(origin.command, validated_started_by(origin));
  std::string actor = caller.empty() ? protocol::escaped(origin.command)
                                     : std::string(process_field(caller, "command"));
  if (!origin.host.empty()) protocol::append_escaped(actor += '@', origin.host);
  return actor;
}

std::string summarise_nodes(const MessageParts& parts, bool follows_actor) {
  const std::vector<std::string_view> paths = distinct_paths(parts.changes);
  if (paths.empty()) return "0 nodes";
  const std::string_view common = common_directory(paths);
  if (paths.size() == 1) return "1 node" + format_under(common);
  if (is_specific(common)) {
    return plural(paths.size(), "node") + describe_directory(parts, common, follows_actor);
  }
  // Group the paths by VM or, if they belong to none, by their first two components.
  struct Group {
    std::optional<DomId> domid;
    std::vector<std::string_view> paths;
  };
  std::map<std::string_view, Group> groups;
  std::map<DomId, Group> domains;
  for (const std::string_view path : paths) {
    const auto domid = affected_vm(path, parts);
    const std::size_t second_slash = path.find('/', 1);
    const std::string_view prefix =
        path.substr(0, path.find('/', std::min(second_slash, path.size() - 1) + 1));
    Group& group = domid ? domains[*domid] : groups[prefix];
    group.domid = domid;
    group.paths.push_back(path);
  }
  std::vector<const Group*> largest;
  largest.reserve(domains.size() + groups.size());
  for (const auto& [domid, group] : domains) largest.push_back(&group);
  for (const auto& [prefix, group] : groups) largest.push_back(&group);
  std::ranges::stable_sort(largest, std::ranges::greater{},
                           [](const Group* group) { return group->paths.size(); });
  constexpr std::size_t kMaxListed = 2;
  std::string text;
  std::size_t remaining = paths.size();
  if (largest.front()->paths.size() == 1) {
    text = plural(remaining, "node") + ':';
    for (std::size_t i = 0; i < kMaxListed; ++i) {
      text += (i == 0 ? " " : ", ") + subject_path(largest[i]->paths.front(), parts);
    }
    return remaining == kMaxListed
               ? text
               : text + " and " + std::to_string(remaining - kMaxListed) + " more";
  }
  for (std::size_t i = 0; i < largest.size() && i < kMaxListed; ++i) {
    const Group& group = *largest[i];
    remaining -= group.paths.size();
    text += i == 0 ? plural(group.paths.size(), "node") : ", " + std::to_string(group.paths.size());
    text += group.domid ? " of " + vm_label(parts, *group.domid)
                        : format_under(common_directory(group.paths));
  }
  return remaining == 0 ? text : text + ", " + std::to_string(remaining) + " elsewhere";
}

std::string make_subject(const MessageParts& parts) {
  std::string subject = format_actor(parts) + ": " + describe_action(parts);
  if (parts.kind != MessageKind::kMerge && parts.kind != MessageKind::kFailed) return subject;
  return std::string(transaction_prefix(parts)) + " transaction " + std::to_string(parts.tx_id) +
         ": " + subject;
}

std::string_view subject_action(std::string_view subject) noexcept {
  const auto parts = split_once(subject, ": ");
  return parts ? parts->second : subject;
}

std::string domain_event_subject(std::string_view name, DomId domid, std::string_view event) {
  return vm_label(name, domid).append(": ").append(event);
}

std::string squashed_subject(std::string_view actor, std::size_t count, Seq last,
                             const MessageParts& first) {
  return std::string(actor) + ": squash " + plural(count, "commit") + " (" +
         format_seq_range(first.seq, last) + "), " + summarise_nodes(first);
}

}  // namespace vxs::store
