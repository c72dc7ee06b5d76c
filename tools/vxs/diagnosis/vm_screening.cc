#include "tools/vxs/diagnosis/vm_screening.hh"

#include <fmt/format.h>

#include <algorithm>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "store/base/numbers.hh"
#include "store/history/format/domain_file.hh"
#include "store/history/reader/commit_chain.hh"
#include "store/history/reader/commit_records.hh"
#include "store/history/reader/vm.hh"
#include "store/xen/device.hh"
#include "store/xen/paths.hh"
#include "tools/vxs/diagnosis/model/node_role.hh"

namespace vxs::tools {
namespace {

/// A guest that causes more of them gets a diagnosis.
constexpr std::size_t kMaxMilestones = 64;

/// The meaning of one commit for one domain.
struct Milestone {
  store::ObjectId commit;
  bool creates_or_removes = false;  ///< The domain path.
  bool may_begin_end = false;       ///< It requests a shutdown, or takes a device away.
  bool has_domain_event = false;
};
using Milestones = std::map<DomId, std::vector<Milestone>>;

/// Returns the domain that the key concerns and a milestone without its commit, or nullopt.
std::optional<std::pair<DomId, Milestone>> classify_milestone(const store::CommitKey& key) {
  using enum store::CommitKey::Kind;
  if (key.kind == kDomainEvent) {
    return std::pair(parse_integer<DomId>(key.text).value_or(0),
                     Milestone{.commit = {}, .has_domain_event = true});
  }
  if (!key.is_node()) return std::nullopt;
  const diagnosis::NodeRole role = diagnosis::classify_node(key.text);
  const bool is_domain = role.kind == diagnosis::NodeRole::Kind::kDomain;
  const bool is_backend = role.kind == diagnosis::NodeRole::Kind::kBackend ||
                          role.kind == diagnosis::NodeRole::Kind::kAncestor;
  Milestone milestone;
  if (key.kind == kNodeWritten) {
    milestone.may_begin_end = is_domain ? role.key == "control/shutdown" : role.key == "online";
  } else if (role.key.empty()) {
    milestone.creates_or_removes = is_domain;
    milestone.may_begin_end = key.kind == kSubtree && (is_domain || is_backend);
  }
  if (!role.domid || (!milestone.creates_or_removes && !milestone.may_begin_end))
    return std::nullopt;
  return std::pair(*role.domid, milestone);
}

/// Reads only the index. Lists the newest milestones first, and at most kMaxMilestones.
Result<Milestones> find_milestones(const store::reader::Repository& repository,
                                   const store::ObjectId& head, Seq after_seq,
                                   const std::map<DomId, std::set<DomId>>& candidates) {
  Milestones all;
  const auto is_wanted = [&](const store::CommitKey& key) {
    const auto found = classify_milestone(key);
    return found && candidates.contains(found->first);
  };
  const auto scan = [&](const store::IndexPart& part, std::size_t first, const auto& id_of) {
    const std::size_t end = part.count_after(after_seq);
    const auto found = part.find(is_wanted);
    for (const auto& match : found.matches) {
      const auto meaning = classify_milestone(found.key(match));
      if (match.commit < first || match.commit >= end || !meaning) continue;
      std::vector<Milestone>& milestones = all[meaning->first];
      if (milestones.size() == kMaxMilestones) continue;
      const store::ObjectId commit = id_of(match.commit);
      if (milestones.empty() || milestones.back().commit != commit) milestones.push_back({commit});
      milestones.back().creates_or_removes |= meaning->second.creates_or_removes;
      milestones.back().may_begin_end |= meaning->second.may_begin_end;
      milestones.back().has_domain_event |= meaning->second.has_domain_event;
    }
    return end == part.size();
  };
  VXS_TRY(store::reader::walk_index_parts(repository, head, scan));
  return all;
}

Result<bool> may_record_crash(const store::reader::Repository& repository,
                              std::span<const Milestone> milestones) {
  for (const Milestone& milestone : milestones) {
    if (!milestone.has_domain_event) continue;
    const auto commit = VXS_TRY(store::reader::read_commit(repository, milestone.commit));
    for (const store::reader::HistoryCommit& record : store::reader::expand_records(commit)) {
      const std::string_view event = record.domain_event();
      if (event.find("crash") != event.npos || event.find("watchdog") != event.npos) return true;
    }
  }
  return false;
}

/// `milestones` are oldest first. Returns the null ID unless the domain had a deliberate end.
Result<store::ObjectId> find_last_running_tree(const store::reader::Repository& repository,
                                               DomId domid, const std::set<DomId>& backend_domains,
                                               std::span<const Milestone> milestones) {
  const auto count_path_changes = [](std::span<const Milestone> range) {
    return std::ranges::count(range, true, &Milestone::creates_or_removes);
  };
  for (std::size_t i = 0; i < milestones.size(); ++i) {
    const auto later = milestones.subspan(i);
    // With more than one creation and one removal, the domid may have had another VM.
    if (count_path_changes(milestones.first(i)) > 1) break;
    if (!milestones[i].may_begin_end || count_path_changes(later) != 1) continue;
    const auto commit = VXS_TRY(store::reader::read_commit_head(repository, milestones[i].commit));
    if (commit.first_parent.is_null()) continue;
    const auto before = VXS_TRY(store::reader::read_commit_head(repository, commit.first_parent));
    if (!VXS_TRY(RunningVms({repository, before.tree}).has_started(domid, backend_domains)))
      continue;
    return VXS_TRY(may_record_crash(repository, later)) ? store::ObjectId{} : before.tree;
  }
  return store::ObjectId{};
}

}  // namespace

Result<bool> RunningVms::has_started(DomId domid, const std::set<DomId>& backend_domains) {
  bool has_devices = false;
  for (const DomId host : backend_domains) {
    if (!backend_roots_.contains(host)) {
      const auto root = VXS_TRY(tree_.find(xen::backends_path(host)));
      const bool is_directory = root && root->kind == store::reader::HistoryNode::Kind::kDirectory;
      backend_roots_[host] = is_directory ? root->id : store::ObjectId{};
    }
    const store::reader::TreeView backends(tree_.repository(), backend_roots_[host]);
    for (const xen::DeviceClass& row : xen::kDeviceClasses) {
      if (backends.root().is_null() || (row.frontend != "vbd" && row.frontend != "vif")) continue;
      const auto directory = VXS_TRY(backends.find(fmt::format("/{}/{}", row.backend, domid)));
      if (!directory) continue;
      const auto devices = VXS_TRY(backends.children(*directory));
      for (const store::reader::HistoryChild& device : devices) {
        if (!VXS_TRY(is_connected(device.node))) return false;
        has_devices = true;
      }
    }
  }
  if (!has_devices) return false;
  const std::string file = store::reader::domain_file(tree_.repository(), tree_.root(), domid);
  return !file.empty() && store::domain_file_value(file, "shutdown").empty();
}

Result<bool> RunningVms::is_connected(const store::reader::HistoryNode& device) const {
  if (device.kind != store::reader::HistoryNode::Kind::kDirectory) return false;
  const auto state = VXS_TRY(store::reader::TreeView(tree_.repository(), device.id).find("/state"));
  return state && VXS_TRY(tree_.value(*state)) == "4";
}

Result<std::map<DomId, store::ObjectId>> find_deliberate_ends(
    const store::reader::Repository& repository, const store::reader::CommitHead& head,
    Seq after_seq, const std::map<DomId, std::set<DomId>>& candidates) {
  std::map<DomId, store::ObjectId> trees;
  Milestones all = VXS_TRY(find_milestones(repository, head.id, after_seq, candidates));
  const store::reader::TreeView present(repository, head.tree);
  for (auto& [domid, milestones] : all) {
    if (milestones.size() == kMaxMilestones || VXS_TRY(present.find(xen::domain_path(domid))))
      continue;
    std::ranges::reverse(milestones);
    const store::ObjectId tree =
        VXS_TRY(find_last_running_tree(repository, domid, candidates.at(domid), milestones));
    if (!tree.is_null()) trees.emplace(domid, tree);
  }
  return trees;
}

}  // namespace vxs::tools
