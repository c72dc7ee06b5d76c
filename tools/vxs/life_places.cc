#include "tools/vxs/life_places.hh"

#include <algorithm>
#include <map>
#include <optional>
#include <ranges>
#include <set>
#include <string_view>
#include <unordered_map>
#include <utility>

#include "store/history/commit_message.hh"
#include "store/history/time_text.hh"
#include "store/history/xen_path.hh"
#include "store/history_reader/line.hh"
#include "store/history_reader/tree_view.hh"
#include "store/history_reader/vm.hh"
#include "store/history_reader/whole_number.hh"
#include "tools/vxs/life_reader.hh"

namespace vxs::tools {
namespace {

namespace reader = store::reader;
using Kind = store::CommitKey::Kind;
using reader::ReadResult;

/// Returns the children of `directory` whose names are non-zero domids.
ReadResult<std::set<DomId>> domids_in(const reader::TreeView& tree, const std::string& directory) {
  std::set<DomId> domids;
  const auto node = tree.find(directory);
  if (!node) return tl::make_unexpected(node.error());
  if (!*node) return domids;
  const auto children = tree.children(**node);
  if (!children) return tl::make_unexpected(children.error());
  for (const reader::HistoryChild& child : *children) {
    const auto domid = reader::whole_number<DomId>(child.name);
    if (domid && *domid != 0) domids.insert(*domid);
  }
  return domids;
}

/// Extracts the domid from a VM argument such as "7", "dom7" or "web1/7".
std::optional<DomId> domid_in(std::string_view vm) {
  if (const auto label = reader::parse_vm_label(vm)) return label->domid;
  return reader::whole_number<DomId>(vm.starts_with("dom") ? vm.substr(3) : vm);
}

/// Scans the index from the newest commit to the oldest, tracking the creation and removal of
/// domain paths.
class Finder {
 public:
  Finder(const reader::Repository& repository, const reader::CommitHead& newest,
         const LifeQuery& query, const std::function<bool(const LifePlace&)>& visit)
      : repository_(repository),
        newest_(newest),
        query_(query),
        visit_(visit),
        domid_(domid_in(query.vm)),
        name_(store::shown_value(query.vm)) {}

  ReadResult<void> run() {
    if (const auto done = find_present(); !done) return done;
    if (const auto done = find_candidates(); !done) return done;
    // The orphan filter depends on how many instances each domid has had, which is known only at
    // the end of the scan.
    const bool is_known = !query_.left;
    bool going = true;
    const auto look = [&](const store::IndexPart& part, std::size_t first,
                          const reader::IdOf& id_of) {
      const bool has_more = look_at(part, first, id_of);
      going = !is_known || show();
      return has_more && going;
    };
    if (const auto done = reader::walk_parts(repository_, newest_.id, look); !done) return done;
    if (!going) return {};
    // The remaining instances were created before the scanned range.
    std::vector<std::pair<Seq, DomId>> rest;
    for (const auto& [domid, seq] : seen_) rest.emplace_back(seq, domid);
    std::ranges::sort(rest, std::greater<>());
    for (const auto& [seq, domid] : rest) add(domid, seq);
    (void)show();
    return {};
  }

 private:
  /// Finds the VMs that exist in the newest commit and, if required, the domids that have orphaned
  /// nodes.
  ReadResult<void> find_present() {
    const reader::TreeView tree(repository_, newest_.tree);
    auto homes = domids_in(tree, "/local/domain");
    if (!homes) return tl::make_unexpected(homes.error());
    there_ = *std::move(homes);
    for (const DomId domid : there_) seen_.emplace(domid, newest_.seq);
    if (!query_.left) return {};
    std::vector<std::string> places{"/libxl"};
    const std::string back_ends = "/local/domain/0/backend";
    const auto node = tree.find(back_ends);
    if (!node) return tl::make_unexpected(node.error());
    if (*node) {
      const auto kinds = tree.children(**node);
      if (!kinds) return tl::make_unexpected(kinds.error());
      for (const auto& kind : *kinds) places.push_back(back_ends + '/' + kind.name);
    }
    for (const std::string& place : places) {
      const auto domids = domids_in(tree, place);
      if (!domids) return tl::make_unexpected(domids.error());
      std::ranges::set_difference(*domids, there_, std::inserter(left_, left_.end()));
    }
    return {};
  }

  /// Records which domids were ever given a name, and which of them were given the requested name,
  /// so that the main scan can skip the keys of all other VMs.
  ReadResult<void> find_candidates() {
    if (query_.vm.empty()) return {};
    const auto is_of_name = [this](const store::CommitKey& key) {
      return key.kind == Kind::kNamed ? key.text == name_
                                      : key.is_node() && key.text.ends_with("/name");
    };
    const auto look = [&](const store::IndexPart& part, std::size_t, const reader::IdOf&) {
      const auto found = part.find(is_of_name);
      std::set<std::uint32_t> naming;  // Commits that assigned the requested name.
      for (const auto& place : found.places) {
        if (found.key(place).kind == Kind::kNamed) naming.insert(place.commit);
      }
      for (const auto& place : found.places) {
        const store::XenPath node = store::parse_xen_path(found.key(place).text);
        const bool is_name = node.side == store::XenPath::Side::kNone && node.rest == "name";
        if (is_name && node.keeper == node.domid)
          is_called_[*node.domid] |= naming.contains(place.commit);
      }
      return true;
    };
    return reader::walk_parts(repository_, newest_.id, look);
  }

  /// Passes the instances found since the last call to the visitor. Returns false if the visitor
  /// ends the scan.
  bool show() {
    return std::ranges::all_of(std::exchange(lives_, {}), [this](const LifePlace& life) {
      return !may_fit(life.domid) || visit_(life);
    });
  }

  bool look_at(const store::IndexPart& part, std::size_t first, const reader::IdOf& id_of) {
    if (part.newest_seq() <= query_.range.after_seq) return false;
    const auto found = part.find([this](const store::CommitKey& key) {
      const auto domid = life_of(key);
      return domid && may_be_meant(*domid);
    });
    if (found.places.empty()) return part.earliest_us() >= query_.range.since_us.value_or(0);
    const auto moments = part.moments();
    const auto& places = found.places;
    for (auto at = places.begin(); at != places.end();) {
      const std::size_t commit = at->commit;
      std::vector<store::CommitKey> keys;
      for (; at != places.end() && at->commit == commit; ++at) keys.push_back(found.key(*at));
      if (commit < first) continue;
      const store::IndexPart::Moment& moment = moments[commit];
      if (moment.seq <= query_.range.after_seq) return false;
      if (moment.time_us < query_.range.since_us.value_or(0)) return false;
      const Seq before = commit + 1 < part.size() ? moments[commit + 1].seq : moment.seq - 1;
      look_at(keys, moment.seq, before, id_of(commit));
    }
    return true;
  }

  /// Processes the keys of one commit. `previous_seq` is the sequence number of the preceding
  /// commit.
  void look_at(const std::vector<store::CommitKey>& keys, Seq seq, Seq before,
               const store::ObjectId& id) {
    // Reverse order handles removals last. If a commit removed a domain path and recreated it, the
    // removal happened first, and the scan runs backwards in time.
    for (const store::CommitKey& key : keys | std::views::reverse) {
      const auto domid = life_of(key);
      if (!domid) continue;
      last_.try_emplace(*domid, id);
      if (key.kind == Kind::kLife) {
        seen_.emplace(*domid, seq);  // The domain path was created earlier.
        continue;
      }
      const store::XenPath node = store::parse_xen_path(key.text);
      if (node.side != store::XenPath::Side::kNone || node.keeper != *domid) continue;
      if (!node.rest.empty()) continue;
      // A subtree key means that the domain path was either created or removed as a whole. It was
      // created if it exists after the commit.
      if (key.kind == Kind::kMade || (key.kind == Kind::kAll && there_.contains(*domid))) {
        begin(*domid, seq);
      } else if (key.kind == Kind::kAll) {
        there_.insert(*domid);
        seen_.emplace(*domid, before);
      }
    }
  }

  void begin(DomId domid, Seq seq) {
    there_.erase(domid);
    seen_.erase(domid);
    add(domid, seq);
  }

  void add(DomId domid, Seq seq) {
    const auto last = last_.find(domid);
    lives_.push_back({domid, seq, last == last_.end() ? newest_.id : last->second});
    if (last != last_.end()) last_.erase(last);
    ++count_[domid];
  }

  [[nodiscard]] bool may_fit(DomId domid) const {
    // An instance can have left orphaned nodes only if they still exist or if a later instance with
    // the same domid inherited them.
    if (query_.left && !left_.contains(domid) && count_.at(domid) < 2) return false;
    return may_be_meant(domid);
  }

  [[nodiscard]] bool may_be_meant(DomId domid) const {
    if (query_.vm.empty() || domid_ == domid) return true;
    const auto called = is_called_.find(domid);
    return called == is_called_.end() || called->second;
  }

  const reader::Repository& repository_;
  const reader::CommitHead& newest_;
  const LifeQuery& query_;
  const std::function<bool(const LifePlace&)>& visit_;
  std::optional<DomId> domid_;
  std::string name_;  ///< Formatted as in commit messages.
  std::vector<LifePlace> lives_;
  std::map<DomId, int> count_;  ///< Number of instances found for each domid.
  std::set<DomId> there_;       ///< Domids whose domain path exists after the commit being scanned.
  std::set<DomId> left_;        ///< Domids that have nodes but no domain path in the newest commit.
  /// Instances whose creation has not been found yet, with a sequence number at which each existed.
  std::map<DomId, Seq> seen_;
  /// For each domid that was ever named, whether it was given the requested name.
  std::unordered_map<DomId, bool> is_called_;
  /// The newest relevant commit of the instance being scanned, for each domid.
  std::map<DomId, store::ObjectId> last_;
};

}  // namespace

ReadResult<void> find_lives(const reader::Repository& repository, const reader::CommitHead& newest,
                            const LifeQuery& query,
                            const std::function<bool(const LifePlace&)>& visit) {
  return Finder(repository, newest, query, visit).run();
}

}  // namespace vxs::tools
