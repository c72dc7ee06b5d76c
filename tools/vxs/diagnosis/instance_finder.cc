#include "tools/vxs/diagnosis/instance_finder.hh"

#include <algorithm>
#include <map>
#include <optional>
#include <ranges>
#include <set>
#include <string_view>
#include <unordered_map>
#include <utility>

#include "store/base/numbers.hh"
#include "store/base/result.hh"
#include "store/base/time_text.hh"
#include "store/history/format/message_parts.hh"
#include "store/history/format/xen_path.hh"
#include "store/history/reader/commit_chain.hh"
#include "store/history/reader/tree_view.hh"
#include "store/history/reader/vm.hh"
#include "tools/vxs/diagnosis/instance_reader.hh"

namespace vxs::tools {
namespace {

namespace reader = store::reader;
using Kind = store::CommitKey::Kind;

/// Returns the children of `directory` whose names are non-zero domids.
Result<std::set<DomId>> list_domids(const reader::TreeView& tree, const std::string& directory) {
  std::set<DomId> domids;
  const auto node = VXS_TRY(tree.find(directory));
  if (!node) return domids;
  const auto children = VXS_TRY(tree.children(*node));
  for (const reader::HistoryChild& child : children) {
    const auto domid = parse_integer<DomId>(child.name);
    if (domid && *domid != 0) domids.insert(*domid);
  }
  return domids;
}

/// Extracts the domid from a VM argument such as "7", "dom7" or "web1/7".
std::optional<DomId> parse_domid(std::string_view vm) {
  if (const auto label = reader::parse_vm_label(vm)) return label->domid;
  return parse_integer<DomId>(vm.starts_with("dom") ? vm.substr(3) : vm);
}

/// Scans the index from the newest commit to the oldest, tracking the creation and removal of
/// domain paths.
class InstanceFinder {
 public:
  InstanceFinder(const reader::Repository& repository, const reader::CommitHead& newest,
                 const InstanceQuery& query,
                 const std::function<bool(const InstanceLocation&)>& visit)
      : repository_(repository),
        newest_(newest),
        query_(query),
        visit_(visit),
        domid_(parse_domid(query.vm)),
        name_(store::format_value(query.vm)) {}

  Result<void> run() {
    VXS_TRY(find_existing_domids());
    VXS_TRY(find_candidates());
    // The orphan filter depends on how many instances each domid has had, which is known only at
    // the end of the scan.
    const bool can_stream = !query_.orphans_only;
    bool should_continue = true;
    const auto visit_part = [&](const store::IndexPart& part, std::size_t first,
                                const reader::CommitIdLookup& commit_id_at) {
      const bool has_more = scan(part, first, commit_id_at);
      should_continue = !can_stream || flush();
      return has_more && should_continue;
    };
    VXS_TRY(reader::walk_index_parts(repository_, newest_.id, visit_part));
    if (!should_continue) return {};
    // The remaining instances were created before the scanned range.
    std::vector<std::pair<Seq, DomId>> remaining;
    remaining.reserve(pending_instances_.size());
    for (const auto& [domid, seq] : pending_instances_) remaining.emplace_back(seq, domid);
    std::ranges::sort(remaining, std::greater<>());
    for (const auto& [seq, domid] : remaining) add_instance(domid, seq);
    (void)flush();
    return {};
  }

 private:
  /// Finds the VMs that exist in the newest commit and, if required, the domids that have orphaned
  /// nodes.
  Result<void> find_existing_domids() {
    const reader::TreeView tree(repository_, newest_.tree);
    existing_domids_ = VXS_TRY(list_domids(tree, "/local/domain"));
    for (const DomId domid : existing_domids_) pending_instances_.emplace(domid, newest_.seq);
    if (!query_.orphans_only) return {};
    std::vector<std::string> directories{"/libxl"};
    const std::string backend_dir = "/local/domain/0/backend";
    const auto node = VXS_TRY(tree.find(backend_dir));
    if (node) {
      const auto device_classes = VXS_TRY(tree.children(*node));
      for (const auto& device_class : device_classes)
        directories.push_back(backend_dir + '/' + device_class.name);
    }
    for (const std::string& directory : directories) {
      const auto domids = VXS_TRY(list_domids(tree, directory));
      std::ranges::set_difference(domids, existing_domids_,
                                  std::inserter(orphaned_domids_, orphaned_domids_.end()));
    }
    return {};
  }

  /// Records which domids were ever given a name, and which of them were given the requested name,
  /// so that the main scan can skip the keys of all other VMs.
  Result<void> find_candidates() {
    if (query_.vm.empty()) return {};
    const auto is_name_key = [this](const store::CommitKey& key) {
      return key.kind == Kind::kVmName ? key.text == name_
                                       : key.is_node() && key.text.ends_with("/name");
    };
    const auto visit_part = [&](const store::IndexPart& part, std::size_t,
                                const reader::CommitIdLookup&) {
      const auto found = part.find(is_name_key);
      std::set<std::uint32_t> naming_commits;  // Commits that assigned the requested name.
      for (const auto& match : found.matches) {
        if (found.key(match).kind == Kind::kVmName) naming_commits.insert(match.commit);
      }
      for (const auto& match : found.matches) {
        const store::XenPath node = store::parse_xen_path(found.key(match).text);
        const bool is_name = node.side == store::XenPath::Side::kNone && node.subpath == "name";
        if (is_name && node.host_domid == node.domid)
          name_matches_[*node.domid] |= naming_commits.contains(match.commit);
      }
      return true;
    };
    return reader::walk_index_parts(repository_, newest_.id, visit_part);
  }

  /// Passes the instances found since the last call to the visitor. Returns false if the visitor
  /// ends the scan.
  bool flush() {
    return std::ranges::all_of(std::exchange(instances_, {}),
                               [this](const InstanceLocation& instance) {
                                 return !may_match(instance.domid) || visit_(instance);
                               });
  }

  // Scans one part of the index, starting at the commit at position `first`. Returns false once the
  // scan has passed the start of the query's range.
  bool scan(const store::IndexPart& part, std::size_t first,
            const reader::CommitIdLookup& commit_id_at) {
    if (part.newest_seq() <= query_.range.after_seq) return false;
    const auto found = part.find([this](const store::CommitKey& key) {
      if (key.kind == Kind::kVmName) return query_.vm.empty() || key.text == name_;
      const auto domid = relevant_domid(key);
      return domid && may_match_vm(*domid);
    });
    if (found.matches.empty()) return part.earliest_us() >= query_.range.since_us.value_or(0);
    const auto stamps = part.stamps();
    const auto& matches = found.matches;
    for (auto it = matches.begin(); it != matches.end();) {
      const std::size_t commit = it->commit;
      std::vector<store::CommitKey> keys;
      for (; it != matches.end() && it->commit == commit; ++it) keys.push_back(found.key(*it));
      if (commit < first) continue;
      const store::IndexPart::Stamp& stamp = stamps[commit];
      if (stamp.seq <= query_.range.after_seq) return false;
      if (stamp.time_us < query_.range.since_us.value_or(0)) return false;
      const Seq previous_seq = commit + 1 < part.size() ? stamps[commit + 1].seq : stamp.seq - 1;
      scan(keys, stamp.seq, previous_seq, commit_id_at(commit));
    }
    return true;
  }

  /// Processes the keys of one commit. `previous_seq` is the sequence number of the preceding
  /// commit.
  void scan(const std::vector<store::CommitKey>& keys, Seq seq, Seq previous_seq,
            const store::ObjectId& id) {
    const bool names_vm = std::ranges::count(keys, Kind::kVmName, &store::CommitKey::kind) != 0;
    // Reverse order handles removals last. If a commit removed a domain path and recreated it, the
    // removal happened first, and the scan runs backwards in time.
    for (const store::CommitKey& key : keys | std::views::reverse) {
      const auto domid = relevant_domid(key);
      if (!domid) continue;
      last_commits_.try_emplace(*domid, id);
      if (key.kind == Kind::kDomainEvent) {
        pending_instances_.emplace(*domid, seq);  // The domain path was created earlier.
        continue;
      }
      const store::XenPath node = store::parse_xen_path(key.text);
      if (node.side != store::XenPath::Side::kNone || node.host_domid != *domid) continue;
      if (!node.subpath.empty()) continue;
      // A change of permissions has the same key as a creation. The daemon makes one if a domain is
      // destroyed before its path is removed. Toolstacks name a domain when they create its path,
      // which usually saves reading the tree.
      if (key.kind == Kind::kNodeCreated && !names_vm && is_older(key.text, id, previous_seq)) {
        pending_instances_.emplace(*domid, previous_seq);
        continue;
      }
      // A subtree key means that the domain path was either created or removed as a whole. It was
      // created if it exists after the commit.
      if (key.kind == Kind::kNodeCreated ||
          (key.kind == Kind::kSubtree && existing_domids_.contains(*domid))) {
        record_creation(*domid, seq);
      } else if (key.kind == Kind::kSubtree) {
        existing_domids_.insert(*domid);
        pending_instances_.emplace(*domid, previous_seq);
      }
    }
  }

  /// Whether `commit` has a node at `path` that was created at or before `seq`. Read errors are
  /// left to read_instance().
  [[nodiscard]] bool is_older(std::string_view path, const store::ObjectId& commit, Seq seq) const {
    const auto head = reader::read_commit_head(repository_, commit);
    if (!head) return false;
    const reader::TreeView tree(repository_, head->tree);
    const auto node = tree.find(path);
    if (!node || !*node) return false;
    const auto meta = tree.meta(**node);
    return meta && meta->created.seq <= seq;
  }

  void record_creation(DomId domid, Seq seq) {
    existing_domids_.erase(domid);
    pending_instances_.erase(domid);
    add_instance(domid, seq);
  }

  void add_instance(DomId domid, Seq seq) {
    const auto last = last_commits_.find(domid);
    instances_.push_back({domid, seq, last == last_commits_.end() ? newest_.id : last->second});
    if (last != last_commits_.end()) last_commits_.erase(last);
    ++instance_counts_[domid];
  }

  [[nodiscard]] bool may_match(DomId domid) const {
    // An instance can have left orphaned nodes only if they still exist or if a later instance with
    // the same domid inherited them.
    if (query_.orphans_only && !orphaned_domids_.contains(domid) && instance_counts_.at(domid) < 2)
      return false;
    return may_match_vm(domid);
  }

  [[nodiscard]] bool may_match_vm(DomId domid) const {
    if (query_.vm.empty() || domid_ == domid) return true;
    const auto entry = name_matches_.find(domid);
    return entry == name_matches_.end() || entry->second;
  }

  const reader::Repository& repository_;
  const reader::CommitHead& newest_;
  const InstanceQuery& query_;
  const std::function<bool(const InstanceLocation&)>& visit_;
  std::optional<DomId> domid_;
  std::string name_;  ///< Formatted as in commit messages.
  std::vector<InstanceLocation> instances_;
  std::map<DomId, int> instance_counts_;  ///< Number of instances found for each domid.
  std::set<DomId>
      existing_domids_;  ///< Domids whose domain path exists after the commit being scanned.
  std::set<DomId>
      orphaned_domids_;  ///< Domids that have nodes but no domain path in the newest commit.
  /// Instances whose creation has not been found yet, with a sequence number at which each existed.
  std::map<DomId, Seq> pending_instances_;
  /// For each domid that was ever named, whether it was given the requested name.
  std::unordered_map<DomId, bool> name_matches_;
  /// The newest relevant commit of the instance being scanned, for each domid.
  std::map<DomId, store::ObjectId> last_commits_;
};

}  // namespace

Result<void> find_instances(const reader::Repository& repository, const reader::CommitHead& newest,
                            const InstanceQuery& query,
                            const std::function<bool(const InstanceLocation&)>& visit) {
  return InstanceFinder(repository, newest, query, visit).run();
}

}  // namespace vxs::tools
