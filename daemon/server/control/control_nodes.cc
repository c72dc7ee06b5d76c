#include "daemon/server/control/control_nodes.hh"

#include <algorithm>
#include <map>
#include <string>
#include <tuple>
#include <utility>

#include "protocol/arguments.hh"
#include "store/base/result.hh"
#include "store/xen/paths.hh"

namespace vxs::daemon {
namespace {

/// Limits the size of the reply and the depth of the search.
constexpr std::size_t kMaxSubtreePathBytes = 200;

struct NodeGroup {
  std::string_view directory;  ///< Empty for the root.
  std::vector<std::string_view> paths;
};

/// Returns true for a domain path and its ancestors, whose children are not similar entries.
bool is_domain_path_or_above(std::string_view directory) {
  return directory.empty() ||
         (directory.starts_with(xen::kLocalPath) && std::ranges::count(directory, '/') <= 3);
}

}  // namespace

std::vector<client::OwnedSubtree> largest_subtrees(std::vector<std::string_view> paths) {
  const std::size_t min_nodes = std::max<std::size_t>((paths.size() + 9) / 10, 2);
  std::vector<client::OwnedSubtree> subtrees;
  std::vector<NodeGroup> pending;
  if (!paths.empty()) pending.push_back({.directory = {}, .paths = std::move(paths)});
  while (!pending.empty()) {
    const NodeGroup group = std::move(pending.back());
    pending.pop_back();
    std::map<std::string_view, std::vector<std::string_view>> children;
    for (const std::string_view path : group.paths) {
      if (path.size() <= group.directory.size() + 1) continue;
      children[path.substr(0, path.find('/', group.directory.size() + 1))].push_back(path);
    }
    const std::size_t child_count = children.size();
    std::erase_if(children, [&](const auto& child) {
      return child.second.size() < min_nodes || child.first.size() > kMaxSubtreePathBytes;
    });
    // Divide the subtree only if one child has at least half of the nodes, and the large children
    // together have three quarters. Otherwise the directory itself is the better description.
    std::size_t largest = 0, covered = 0;
    for (const auto& [directory, child_paths] : children) {
      largest = std::max(largest, child_paths.size());
      covered += child_paths.size();
    }
    const std::size_t size = group.paths.size();
    const bool is_concentrated = largest * 2 >= size && covered * 4 >= size * 3;
    if (children.empty() || !(is_concentrated || is_domain_path_or_above(group.directory))) {
      subtrees.push_back({.path = std::string(group.directory.empty() ? "/" : group.directory),
                          .nodes = size,
                          .children = child_count});
      continue;
    }
    for (auto& [directory, child_paths] : children) {
      pending.push_back({.directory = directory, .paths = std::move(child_paths)});
    }
  }
  std::ranges::sort(subtrees, [](const auto& a, const auto& b) {
    return std::tie(b.nodes, a.path) < std::tie(a.nodes, b.path);
  });
  return subtrees;
}

ControlResult control_vxs_nodes(const ControlContext& context, ControlArgs args) {
  if (args.size() != 1) return tl::unexpected(protocol::ErrorCode::kInval);
  const DomId domid = VXS_TRY(protocol::parse_domid(args[0], protocol::EmptyDomId::kReject));
  const Account* const account = context.accounts.find_open(domid);
  if (account == nullptr) return std::string();
  context.node_index.finish();
  std::vector<std::string> paths;
  context.node_index.visit_owned(domid, [&](std::string_view path, const store::Node& node) {
    if (path.starts_with('/') && transactions::owner_of(*node.perms()) == account->owner())
      paths.emplace_back(path);
    return NodeIndex::Next::kChildren;
  });
  std::string reply;
  for (const auto& subtree : largest_subtrees({paths.begin(), paths.end()}))
    reply += client::to_text(subtree);
  return reply;
}

}  // namespace vxs::daemon
