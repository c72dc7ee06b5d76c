#include "tools/vxs/diagnosis/orphans.hh"

#include <fmt/format.h>

#include <algorithm>
#include <deque>
#include <set>

#include "store/base/numbers.hh"
#include "store/history/reader/commit.hh"
#include "store/history/reader/tree_diff.hh"
#include "store/history/reader/vm.hh"
#include "store/xen/paths.hh"
#include "store/xen/place.hh"
#include "store/xen/uuid.hh"

namespace vxs::tools {
namespace {

namespace reader = store::reader;

constexpr std::size_t kMaxListedNodes = 10'000;

class OrphanFinder {
 public:
  explicit OrphanFinder(const reader::TreeView& tree) : tree_(tree) {}

  Result<std::vector<Orphan>> run() && {
    const auto domains = VXS_TRY(children(tree_, xen::kDomainsPath));
    const auto source = VXS_TRY(reader::history_source(tree_.repository()));
    const bool knows_domains = std::ranges::any_of(domains, [&](const auto& domain) {
      return is_introduced(parse_integer<DomId>(domain.name).value_or(kDomIdInvalid));
    });

    for (const reader::HistoryChild& domain : domains) {
      const auto domid = parse_integer<DomId>(domain.name);
      if (!domid) continue;
      const reader::TreeView home = subtree(domain.node);
      if (knows_domains && is_abandoned(*domid, home)) continue;
      domids_.insert(*domid);
      const std::string link = value(home, "/vm");
      has_cut_link_ = has_cut_link_ || source.may_have_cut(link);
      vm_paths_.insert(link);
    }
    pending_.push_back({xen::Area::kNone, "", tree_});
    for (; !pending_.empty(); pending_.pop_front()) {
      for (const xen::VmDirectory& row : xen::kVmDirectories) {
        if (row.parent == pending_.front().area) VXS_TRY(search(pending_.front(), row));
      }
    }
    return std::move(orphans_);
  }

 private:
  /// The root, or a directory of an existing VM.
  struct Parent {
    xen::Area area;
    std::string path;
    reader::TreeView view;
  };

  [[nodiscard]] reader::TreeView subtree(const reader::HistoryNode& node) const {
    const bool is_directory = node.kind == reader::HistoryNode::Kind::kDirectory;
    return {tree_.repository(), is_directory ? node.id : store::ObjectId{}};
  }

  static Result<std::vector<reader::HistoryChild>> children(const reader::TreeView& view,
                                                            std::string_view path) {
    const auto node = VXS_TRY(view.find(path));
    return node ? view.children(*node) : std::vector<reader::HistoryChild>();
  }

  static std::string value(const reader::TreeView& view, const std::string& path) {
    const auto node = view.find(path).value_or(std::nullopt);
    return node ? view.value(*node).value_or("") : "";
  }

  [[nodiscard]] bool is_introduced(DomId domid) const {
    return !reader::domain_file(tree_.repository(), tree_.root(), domid).empty();
  }

  /// Toolstacks write `domid` just before they introduce a domain. A Xenstore domain is never
  /// introduced.
  [[nodiscard]] bool is_abandoned(DomId domid, const reader::TreeView& home) const {
    if (domid == 0 || is_introduced(domid) ||
        value(tree_, "/tool/xenstored/domid") == std::to_string(domid))
      return false;
    return !value(home, "/domid").empty() || value(home, "/name").empty();
  }

  /// Returns false if `place` is the directory of a VM that no longer exists.
  [[nodiscard]] bool has_owner(const xen::Place& place) const {
    if (place.domid) return place.domid == 0 || domids_.contains(*place.domid);
    // dom0 has no `vm` node that would link to its own directory.
    return has_cut_link_ || vm_paths_.contains(xen::vm_path(place.uuid)) ||
           !xen::is_uuid(place.uuid) ||
           place.uuid.find_first_not_of("0-") == std::string_view::npos ||
           value(tree_, xen::vm_path(place.uuid, "domains/0")) == xen::kDom0Path;
  }

  Result<void> search(const Parent& parent, const xen::VmDirectory& row) {
    const std::string list(row.list());
    if (row.naming != xen::Naming::kClassAndDomid) return search_list(parent, row, list, false);
    // Any guest can write below `error`, so search it only in domains that have backends.
    const bool is_dom0 = parent.path == xen::kDom0Path;
    const auto backends = VXS_TRY(parent.view.find("/backend"));
    if (!is_dom0 && !backends) return {};
    const auto classes = VXS_TRY(children(parent.view, list));
    // An empty directory costs dom0 nothing, but counts against a driver domain's quota.
    for (const reader::HistoryChild& device_class : classes)
      VXS_TRY(search_list(parent, row, list + '/' + device_class.name, is_dom0));
    return {};
  }

  /// `list` is relative to `parent`, and has a child for each VM.
  Result<void> search_list(const Parent& parent, const xen::VmDirectory& row,
                           const std::string& list, bool skips_empty) {
    const auto entries = VXS_TRY(children(parent.view, list));
    for (const reader::HistoryChild& entry : entries) {
      const std::string path = fmt::format("{}{}/{}", parent.path, list, entry.name);
      const xen::Place place = xen::parse(path);
      if (place.area != row.area) continue;
      if (has_owner(place)) {
        pending_.push_back({row.area, path, subtree(entry.node)});
      } else if (!skips_empty || !parent.view.children(entry.node).value_or(entries).empty()) {
        const auto meta = VXS_TRY(parent.view.meta(entry.node));
        orphans_.push_back({path, place.domid, place.domid ? "" : entry.name, meta.created.seq});
      }
    }
    return {};
  }

  const reader::TreeView& tree_;
  bool has_cut_link_ = false;  ///< Any directory in /vm may be its target.
  std::set<DomId> domids_;
  std::set<std::string> vm_paths_;
  std::deque<Parent> pending_;  ///< Appending does not invalidate references.
  std::vector<Orphan> orphans_;
};

}  // namespace

Result<std::vector<Orphan>> find_orphans(const reader::TreeView& tree) {
  const auto source = VXS_TRY(reader::history_source(tree.repository()));
  if (source.is_partial) return std::vector<Orphan>();
  return OrphanFinder(tree).run();
}

Result<std::vector<std::string>> list_subtree(const reader::TreeView& tree,
                                              const std::string& root) {
  std::vector<std::string> paths;
  VXS_TRY(
      reader::diff_trees({tree.repository(), {}}, tree, root, [&](const reader::NodeChange& node) {
        paths.push_back(node.path);
        return paths.size() < kMaxListedNodes;
      }));
  return paths;
}

}  // namespace vxs::tools
