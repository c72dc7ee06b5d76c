#include "tools/vxs/entry_words.hh"

#include <fmt/format.h>

#include <algorithm>
#include <span>

#include "store/history/deed.hh"
#include "store/history/subject.hh"
#include "store/history/xen_path.hh"
#include "store/history_reader/change_log.hh"
#include "store/history_reader/requests.hh"
#include "tools/vxs/entry.hh"

namespace vxs::tools {
namespace {

using store::Deed;

std::string list(const std::vector<std::string>& names) {
  std::string text;
  for (const std::string& name : names) text += (text.empty() ? "" : ", ") + name;
  return text;
}

/// Describes a change to one device key, for example "vif0 backend 1→2 InitWait", "vif0
/// hotplug-status connected" or "vif0 frontend ring-ref 768".
std::string device_text(const Deed& deed) {
  std::string text = deed.names.front() + ' ';
  if (deed.key == "hotplug-status") return text + "hotplug-status " + std::string(deed.value);
  text += deed.is_front ? "frontend " : "backend ";
  if (deed.key != "state") return text + std::string(deed.key) + ' ' + deed.node->value;
  const std::string_view state = store::xenbus_state(deed.value);
  return text + deed.node->value + (state.empty() ? "" : " " + std::string(state));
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
/// Error messages are shown up to this length, in bytes. Guests can write them.
constexpr std::size_t kMaxErrorLength = 240;

bool sets_value(const store::ShownChange& change) {
  return change.kind == store::ChangeKind::kCreate || change.kind == store::ChangeKind::kWrite;
}

/// Whether the change is an error report from a hotplug script or from xenbus_dev_error().
bool reports_error(const store::ShownChange& change) {
  const std::string_view path = change.path;
  const std::string_view value = store::new_value(change);
  if (!sets_value(change) || value.empty() || value == R"("")") return false;
  if (path.ends_with("/hotplug-status")) return value == "error" || value == "busy";
  return path.ends_with("/hotplug-error") ||
         (path.ends_with("/error") && path.find("/error/") != std::string_view::npos);
}

bool should_list_keys(const reader::Retold& retold, const Deed& deed) {
  const store::MessageParts& parts = retold.parts();
  if (parts.by_daemon || !retold.complete()) return false;
  if (deed.node != nullptr) return reports_error(*deed.node);
  return deed.kind == Deed::Kind::kNodes &&
         std::ranges::count(parts.changes, false, &store::ShownChange::implicit) <= kMaxListedKeys;
}

/// Formats a value for display after its key: "=4", or " 3→4" if it replaced a non-empty value.
/// Commit messages truncate values, so error messages are read from the tree.
std::string value_text(const reader::Repository& repository, const reader::HistoryCommit& commit,
                       const store::ShownChange& change) {
  if (!commit.fold && reports_error(change) && change.value.ends_with(store::kEllipsis)) {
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
               reader::VmLabels& labels, EntryWords& words) {
  std::vector<Deed> deeds;  // One for each key.
  for (const store::ShownChange& change : parts.changes) {
    if (change.implicit) continue;
    Deed& deed = deeds.emplace_back(store::deed_of(std::span(&change, 1), parts.origin.domid));
    deed.node = &change;
    deed.domid = store::parse_xen_path(change.path).domid;
  }
  const Deed& first = deeds.front();
  const bool one_vm =
      std::ranges::all_of(deeds, [&](const Deed& deed) { return deed.domid == first.domid; });
  const bool one_device = one_vm && std::ranges::all_of(deeds, [&](const Deed& deed) {
                            return deed.kind == Deed::Kind::kDevice && deed.names == first.names &&
                                   deed.is_front == first.is_front;
                          });
  const DomId domid = one_vm ? first.domid.value_or(0) : DomId{0};
  if (domid != 0 && !(parts.origin.command.empty() && domid == parts.origin.domid)) {
    words.vm = labels.of(commit, domid);
  }
  for (const Deed& deed : deeds) {
    const store::ShownChange& change = *deed.node;
    std::string text = one_device ? std::string(deed.key) : labels.path(commit, change.path);
    if (!sets_value(change)) text.insert(0, verb(change.kind));
    if (change.kind != store::ChangeKind::kRemove) {
      text += value_text(labels.repository(), commit, change);
    }
    words.keys.push_back(std::move(text));
    words.is_error = words.is_error || reports_error(change);
  }
  words.what = list(words.keys);
  if (one_device) {
    words.heading = first.names.front() + (first.is_front ? " frontend" : " backend");
    words.what = words.heading + ' ' + words.what;
  } else {
    words.heading = fmt::format("{} key{}", deeds.size(), deeds.size() == 1 ? "" : "s");
  }
}

}  // namespace

bool lists_keys(const reader::HistoryCommit& commit) {
  if (!commit.trailer("Conflicts-With").empty()) return false;
  const reader::Retold retold(commit);
  const store::MessageParts& parts = retold.parts();
  return should_list_keys(retold, store::deed_of(parts.changes, parts.origin.domid));
}

EntryWords entry_words(const reader::HistoryCommit& commit, reader::VmLabels& labels) {
  const auto label = [&](DomId domid) {
    // If the commit removed the VM, the name is taken from the parent's tree.
    return labels.of(commit, domid);
  };
  const auto domid = reader::domain_of(commit);
  if (const std::string_view life = commit.trailer("Domain-Event"); !life.empty() && domid) {
    return {.who = "", .vm = label(*domid), .what = std::string(life)};
  }
  const reader::Retold retold(commit);
  const store::MessageParts& parts = retold.parts();
  if (parts.by_daemon || parts.changes.empty()) {
    const std::size_t colon = commit.subject.find(": ");
    const bool is_daemon = commit.subject.starts_with("daemon: ");
    return {.who = is_daemon ? "daemon" : "",
            .vm = "",
            .what = is_daemon ? commit.subject.substr(colon + 2) : commit.subject};
  }
  EntryWords words;
  words.who = who_did(commit, labels);
  const Deed deed = store::deed_of(parts.changes, parts.origin.domid);
  if (commit.trailer("Conflicts-With").empty() && should_list_keys(retold, deed)) {
    list_keys(commit, parts, labels, words);
    return words;
  }
  words.is_error = std::ranges::any_of(parts.changes, reports_error);
  if (deed.domid && !(parts.origin.command.empty() && *deed.domid == parts.origin.domid)) {
    words.vm = label(*deed.domid);
  }
  switch (deed.kind) {
    case Deed::Kind::kVm:
      words.what = deed.removes ? "remove" : "create";
      break;
    case Deed::Kind::kDevices:
      words.what = (deed.removes ? "remove " : "add ") + list(deed.names);
      break;
    case Deed::Kind::kDevice:
      words.what = device_text(deed);
      break;
    case Deed::Kind::kNode:
      words.what = std::string(verb(deed.node->kind)) + labels.path(commit, deed.node->path);
      if (deed.node->kind != store::ChangeKind::kRemove) words.what += ' ' + deed.node->value;
      break;
    case Deed::Kind::kNodes:
    case Deed::Kind::kNothing:
      words.what = store::groups_of(parts) + (retold.complete() ? "" : " and more");
  }
  if (!commit.trailer("Conflicts-With").empty()) words.what = "FAILED " + words.what;
  return words;
}

}  // namespace vxs::tools
