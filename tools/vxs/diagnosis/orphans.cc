#include "tools/vxs/diagnosis/orphans.hh"

#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "store/base/numbers.hh"
#include "store/history/reader/commit.hh"
#include "store/history/reader/tree_diff.hh"
#include "store/history/reader/vm.hh"
#include "store/xen/uuid.hh"

namespace vxs::tools {
namespace {

namespace reader = store::reader;

constexpr std::size_t kMaxListedNodes = 10'000;

class OrphanFinder {
 public:
  explicit OrphanFinder(const reader::TreeView& tree) : tree_(tree) {}

  Result<std::vector<Orphan>> run() && {
    const auto domains = VXS_TRY(children(tree_, "/local/domain"));
    const bool knows_domains = std::ranges::any_of(domains, [&](const auto& domain) {
      return is_introduced(parse_integer<DomId>(domain.name).value_or(kDomIdInvalid));
    });
    std::vector<std::pair<DomId, reader::TreeView>> existing;
    for (const reader::HistoryChild& domain : domains) {
      const auto domid = parse_integer<DomId>(domain.name);
      if (!domid) continue;
      const bool is_directory = domain.node.kind == reader::HistoryNode::Kind::kDirectory;
      const reader::TreeView home(tree_.repository(),
                                  is_directory ? domain.node.id : store::ObjectId{});
      if (knows_domains && is_abandoned(*domid, home)) continue;
      domids_.insert(*domid);
      vm_paths_.insert(value(home, "/vm"));
      existing.emplace_back(*domid, home);
    }
    for (const char* const directory : {"/local/domain", "/libxl", "/xenops/domain"})
      VXS_TRY(add_by_domid(tree_, "", directory));
    for (const char* const directory : {"/vm", "/xapi"}) VXS_TRY(add_by_uuid(directory));
    for (const auto& [domid, home] : existing) VXS_TRY(add_in_domain(domid, home));
    return std::move(orphans_);
  }

 private:
  static Result<std::vector<reader::HistoryChild>> children(const reader::TreeView& view,
                                                            const std::string& path) {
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

  /// `view` is the subtree at `prefix`, in which `directory` has a child for each domid.
  Result<void> add_by_domid(const reader::TreeView& view, const std::string& prefix,
                            const std::string& directory, bool skips_empty = false) {
    const auto entries = VXS_TRY(children(view, directory));
    for (const reader::HistoryChild& entry : entries) {
      const auto domid = parse_integer<DomId>(entry.name);
      if (!domid || *domid == 0 || domids_.contains(*domid)) continue;
      if (skips_empty && view.children(entry.node).value_or(entries).empty()) continue;
      const auto meta = VXS_TRY(view.meta(entry.node));
      orphans_.push_back(
          {fmt::format("{}{}/{}", prefix, directory, entry.name), domid, "", meta.created.seq});
    }
    return {};
  }

  Result<void> add_by_uuid(const std::string& directory) {
    const auto entries = VXS_TRY(children(tree_, directory));
    for (const reader::HistoryChild& entry : entries) {
      if (vm_paths_.contains("/vm/" + entry.name)) continue;
      // dom0 has no `vm` node that would link to its own directory.
      const bool is_dom0 =
          entry.name.find_first_not_of("0-") == std::string::npos ||
          value(tree_, fmt::format("/vm/{}/domains/0", entry.name)) == "/local/domain/0";
      if (!xen::is_uuid(entry.name) || is_dom0) continue;
      const auto meta = VXS_TRY(tree_.meta(entry.node));
      orphans_.push_back(
          {directory + '/' + entry.name, std::nullopt, entry.name, meta.created.seq});
    }
    return {};
  }

  Result<void> add_in_domain(DomId domid, const reader::TreeView& home) {
    const std::string prefix = fmt::format("/local/domain/{}", domid);
    for (const char* const directory : {"/device-model", "/data/vchan"})
      VXS_TRY(add_by_domid(home, prefix, directory));
    // Any guest can write below `error`, so search it only in domains that have backends.
    const auto backends = VXS_TRY(home.find("/backend"));
    if (domid != 0 && !backends) return {};
    for (const std::string directory : {"/backend", "/error/backend"}) {
      const auto classes = VXS_TRY(children(home, directory));
      // An empty directory costs dom0 nothing, but counts against a driver domain's quota.
      for (const reader::HistoryChild& device_class : classes)
        VXS_TRY(add_by_domid(home, prefix, directory + '/' + device_class.name, domid == 0));
    }
    return {};
  }

  const reader::TreeView& tree_;
  std::set<DomId> domids_;
  std::set<std::string> vm_paths_;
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
