#include "tools/vxs/entry_words.hh"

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

/// "vif 0 back 1→2 InitWait", "vif 0 hotplug-status connected", "vif 0 front ring-ref 768"
std::string device_text(const Deed& deed) {
  std::string text = deed.names.front() + ' ';
  if (deed.key == "hotplug-status") return text + "hotplug-status " + std::string(deed.value);
  text += deed.is_front ? "front " : "back ";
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

}  // namespace

EntryWords entry_words(const reader::HistoryCommit& commit, reader::VmLabels& labels) {
  const auto label = [&](DomId domid) {
    // After a removal only the tree before it has the name.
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
