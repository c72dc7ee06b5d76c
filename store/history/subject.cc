#include "store/history/subject.hh"

#include <algorithm>
#include <map>
#include <vector>

#include "protocol/escape.hh"
#include "store/history/deed.hh"
#include "store/history/xen_path.hh"

namespace vxs::store {
namespace {

std::string_view word_for(const ShownChange& change) {
  switch (change.kind) {
    case ChangeKind::kCreate:
      return "create";
    case ChangeKind::kWrite:
      return "write";
    case ChangeKind::kRemove:
      return "rm";
    case ChangeKind::kSetPerms:
      break;
  }
  return "perms";
}

std::string subject_path(std::string_view path, const MessageParts& parts) {
  const std::string own = "/local/domain/" + std::to_string(parts.origin.domid) + "/";
  if (!parts.by_daemon && path.starts_with(own)) path.remove_prefix(own.size());
  if (path.size() <= kMaxSubjectPath) return protocol::escaped(path);
  return std::string(kEllipsis) + protocol::escaped(path.substr(path.size() - kMaxSubjectPath));
}

/// Returns " on web2 (dom3)", or "" if that VM is the actor and so already starts the subject.
std::string on_vm(const MessageParts& parts, DomId domid) {
  const bool is_actor =
      !parts.by_daemon && parts.origin.command.empty() && parts.origin.domid == domid;
  return is_actor ? std::string() : " on " + vm_label(parts, domid);
}

/// Returns "set vif0 backend to InitWait on web2 (dom3)". Returns "" unless the key is a Xenbus
/// state or hotplug-status.
std::string device_event(const MessageParts& parts, const Deed& deed) {
  std::string text = "set " + deed.names.front();
  if (deed.key == "hotplug-status") {
    text.append(" hotplug-status to ").append(deed.value);
  } else {
    const std::string_view state = deed.key == "state" ? xenbus_state(deed.value) : "";
    if (state.empty()) return {};
    text.append(deed.is_front ? " frontend to " : " backend to ").append(state);
  }
  return text + on_vm(parts, *deed.domid);
}

/// Returns text such as "add vif0 to web2 (dom3)".
std::string devices_event(const MessageParts& parts, const Deed& deed) {
  constexpr std::size_t kNamed = 3;
  std::string text = deed.removes ? "remove " : "add ";
  for (std::size_t i = 0; i < deed.names.size() && i < kNamed; ++i) {
    text += (i == 0 ? "" : ", ") + deed.names[i];
  }
  if (deed.names.size() > kNamed) {
    text += " and " + std::to_string(deed.names.size() - kNamed) + " more";
  }
  return text + (deed.removes ? " from " : " to ") + vm_label(parts, *deed.domid);
}

std::string node_event(const MessageParts& parts, const ShownChange& change) {
  std::string text = std::string(word_for(change)) + ' ' + subject_path(change.path, parts);
  if (change.kind != ChangeKind::kRemove && !change.value.empty()) text += ' ' + change.value;
  return text;
}

/// Returns the longest common prefix of `paths` that ends at a component boundary.
std::string_view common_directory(std::span<const std::string_view> paths) {
  std::string_view common = paths.front();
  for (const std::string_view path : paths) {
    std::size_t same = 0;
    const std::size_t limit = std::min(common.size(), path.size());
    while (same < limit && common[same] == path[same]) ++same;
    const bool whole = (same == common.size() && (same == path.size() || path[same] == '/')) ||
                       (same == path.size() && common[same] == '/');
    if (!whole) {
      const std::size_t slash = common.substr(0, same).rfind('/');
      same = slash == std::string_view::npos ? 0 : slash;
    }
    common = common.substr(0, same);
  }
  return common.empty() ? "/" : common;
}

std::vector<std::string_view> distinct_paths(std::span<const ShownChange> changes) {
  std::vector<std::string_view> paths;
  paths.reserve(changes.size());
  for (const ShownChange& change : changes) {
    if (!change.implicit) paths.push_back(change.path);
  }
  std::ranges::sort(paths);
  paths.erase(std::ranges::unique(paths).begin(), paths.end());
  return paths;
}

std::string under(std::string_view directory) {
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
bool says_where(std::string_view directory) noexcept {
  return directory != "/local/domain" && directory.find('/', 1) != std::string_view::npos;
}

/// Describes the directory that contains all changed nodes: " of vif0 backend on web2 (dom3)",
/// " of web2 (dom3) under /local/domain/3/data" or " under /tool".
std::string describe_directory(const MessageParts& parts, std::string_view directory,
                               bool follows_actor) {
  const XenPath path = parse_xen_path(directory);
  if (!path.domid) return under(directory);
  const std::string vm = vm_label(parts, *path.domid);
  const std::string owner = follows_actor ? on_vm(parts, *path.domid) : " on " + vm;
  if (path.side == XenPath::Side::kFront || path.side == XenPath::Side::kBack) {
    return " of " + escaped_device_name(path.device_class, path.device) +
           (path.side == XenPath::Side::kFront ? " frontend" : " backend") + owner;
  }
  // The path already shows the domid, so add the VM only if it has a name.
  const bool is_named = vm != domain_name(*path.domid);
  return (is_named && !owner.empty() ? " of " + vm : "") + under(directory);
}

/// Returns the part of an ordinary subject after "ACTOR: ".
std::string describe_action(const MessageParts& parts) {
  if (!parts.note.empty()) return protocol::escaped(parts.note);
  const Deed deed = deed_of(parts.changes, parts.origin.domid);
  switch (deed.kind) {
    case Deed::Kind::kVm:
      return (deed.removes ? "remove " : "create ") + vm_label(parts, *deed.domid);
    case Deed::Kind::kDevices:
      return devices_event(parts, deed);
    case Deed::Kind::kDevice:
      if (std::string text = device_event(parts, deed); !text.empty()) return text;
      return node_event(parts, *deed.node);
    case Deed::Kind::kNode:
      return node_event(parts, *deed.node);
    case Deed::Kind::kNodes:
    case Deed::Kind::kNothing:
      break;
  }
  return "update " + groups_of(parts, true);
}

}  // namespace

std::string domain_name(DomId domid) { return "dom" + std::to_string(domid); }

std::string vm_label(std::string_view name, DomId domid) {
  return name.empty() ? domain_name(domid) : std::string(name) + " (" + domain_name(domid) + ')';
}

std::string vm_label(const MessageParts& parts, DomId domid) {
  if (domid == 0 || parts.name_of == nullptr) return domain_name(domid);
  const std::string path = "/local/domain/" + std::to_string(domid) + "/name";
  const auto named = std::ranges::find_if(parts.changes, [&](const ShownChange& change) {
    return change.path == path && !change.value.empty() && change.kind != ChangeKind::kSetPerms;
  });
  const std::string name =
      named != parts.changes.end() ? vm_name(new_value(*named), true) : (*parts.name_of)(domid);
  return vm_label(name, domid);
}

std::string count_text(std::uint64_t count, std::string_view noun) {
  return std::to_string(count).append(" ").append(noun).append(count == 1 ? "" : "s");
}

std::string seq_range(Seq first, Seq last) {
  return '#' + std::to_string(first) + "..#" + std::to_string(last);
}

std::string actor_of(const MessageParts& parts) {
  if (parts.by_daemon) return "daemon";
  const Origin& origin = parts.origin;
  if (origin.command.empty()) return vm_label(parts, origin.domid);
  const std::string_view caller = caller_of(origin.command, starter_of(origin));
  return caller.empty() ? protocol::escaped(origin.command)
                        : std::string(process_field(caller, "command"));
}

std::string groups_of(const MessageParts& parts, bool follows_actor) {
  const std::vector<std::string_view> paths = distinct_paths(parts.changes);
  if (paths.empty()) return "0 nodes";
  const std::string_view common = common_directory(paths);
  if (paths.size() == 1) return "1 node" + under(common);
  if (says_where(common)) {
    return count_text(paths.size(), "node") + describe_directory(parts, common, follows_actor);
  }
  // Group the paths by VM or, if they belong to none, by their first two components.
  struct Group {
    std::optional<DomId> domid;
    std::vector<std::string_view> paths;
  };
  std::map<std::string_view, Group> groups;
  std::map<DomId, Group> domains;
  for (const std::string_view path : paths) {
    const auto domid = parse_xen_path(path).domid;
    const std::size_t second = path.find('/', 1);
    const std::string_view begin =
        path.substr(0, path.find('/', std::min(second, path.size() - 1) + 1));
    Group& group = domid ? domains[*domid] : groups[begin];
    group.domid = domid;
    group.paths.push_back(path);
  }
  std::vector<const Group*> largest;
  for (const auto& [domid, group] : domains) largest.push_back(&group);
  for (const auto& [begin, group] : groups) largest.push_back(&group);
  std::ranges::stable_sort(largest, std::ranges::greater{},
                           [](const Group* group) { return group->paths.size(); });
  constexpr std::size_t kNamed = 2;
  std::string text;
  std::size_t rest = paths.size();
  if (largest.front()->paths.size() == 1) {
    text = count_text(rest, "node") + ':';
    for (std::size_t i = 0; i < kNamed; ++i) {
      text += (i == 0 ? " " : ", ") + subject_path(largest[i]->paths.front(), parts);
    }
    return rest == kNamed ? text : text + " and " + std::to_string(rest - kNamed) + " more";
  }
  for (std::size_t i = 0; i < largest.size() && i < kNamed; ++i) {
    const Group& group = *largest[i];
    rest -= group.paths.size();
    text +=
        i == 0 ? count_text(group.paths.size(), "node") : ", " + std::to_string(group.paths.size());
    text +=
        group.domid ? " of " + vm_label(parts, *group.domid) : under(common_directory(group.paths));
  }
  return rest == 0 ? text : text + ", " + std::to_string(rest) + " elsewhere";
}

std::string make_subject(const MessageParts& parts) {
  std::string subject = actor_of(parts) + ": " + describe_action(parts);
  if (parts.kind != MessageKind::kMerge && parts.kind != MessageKind::kConflict) return subject;
  return (parts.kind == MessageKind::kMerge ? "merge transaction " : "conflict in transaction ") +
         std::to_string(parts.tx_id) + ": " + subject;
}

std::string squashed_subject(std::string_view actor, std::size_t count, Seq last,
                             const MessageParts& first) {
  return std::string(actor) + ": squash " + count_text(count, "commit") + " (" +
         seq_range(first.seq, last) + "), " + groups_of(first);
}

}  // namespace vxs::store
