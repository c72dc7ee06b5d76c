#include "daemon/server/domains/node_index.hh"

#include <algorithm>
#include <array>
#include <cassert>
#include <unordered_set>

#include "protocol/path.hh"
#include "store/xen/paths.hh"

namespace vxs::daemon {
namespace {

/// A directory with more children is scanned only once; see NodeIndex::large_directories_.
constexpr std::size_t kMaxRescannedChildren = 32;

/// Toolstacks give a guest about a dozen nodes in these directories. They are found by a scan
/// instead of being stored, which saves 2 KiB for each guest. The result is sorted.
std::array<std::string, 2> scanned_directories(DomId owner) {
  return {xen::domain_path(owner), xen::domain_path(owner, "control")};
}

/// Returns `path` with a trailing slash.
std::string child_prefix(std::string_view path) {
  return path == "/" ? std::string(path) : std::string(path) + '/';
}

}  // namespace

void NodeIndex::start_build() {
  by_domain_.clear();
  nodes_.clear();
  large_directories_.clear();
  store::NodeCache head(head_);
  for (const std::string_view path : {"/", "@introduceDomain", "@releaseDomain"})
    update(head, path);
  walk_.emplace(Walk{.tree = head_, .path = "/"});
  const store::Node& root = walk_->tree.root();
  walk_->levels.push_back({store::NodeCursor(root), root.perms().get(), walk_->path.size()});
}

bool NodeIndex::build(std::size_t count) {
  store::NodeCache head(head_);
  for (; walk_ && count > 0; --count) {
    Level& level = walk_->levels.back();
    if (!level.child) {
      walk_->levels.pop_back();
      if (walk_->levels.empty()) walk_.reset();
      continue;
    }
    const store::Node& node = *level.child;
    level.child.next();
    std::string& path = walk_->path;
    path.resize(level.prefix_size);
    path.append(node.name());
    // If the node or its parent has changed since the snapshot, apply() has handled the node.
    if (adds_guest(*node.perms(), level.parent_perms)) update(head, path);
    if (node.child_count() == 0) continue;
    path.push_back('/');
    walk_->levels.push_back({store::NodeCursor(node), node.perms().get(), path.size()});
  }
  return complete();
}

void NodeIndex::finish() {
  while (!build(std::size_t{1} << 20)) {
  }
}

void NodeIndex::apply(std::span<const store::Change> changes) {
  bool adds_nodes = false;
  for (const auto& change : changes) {
    if (change.kind == store::ChangeKind::kRemove) erase_subtree(change.path);
    adds_nodes = adds_nodes || change.kind == store::ChangeKind::kCreate ||
                 change.kind == store::ChangeKind::kSetPerms;
  }
  if (!adds_nodes) return;
  // The nodes are indexed in their final state, so the order of the changes does not matter.
  store::NodeCache head(head_);
  std::unordered_set<const store::Node*> scanned;
  for (const auto& change : changes) {
    if (change.kind == store::ChangeKind::kCreate) {
      if (adds_guest(*change.perms, nullptr)) update(head, change.path);
    } else if (change.kind == store::ChangeKind::kSetPerms) {
      const store::Node* node = update(head, change.path);
      if (node != nullptr && node->child_count() != 0 && scanned.insert(node).second)
        update_children(change.path, *node);
    }
  }
}

const store::Node* NodeIndex::update(store::NodeCache& head, std::string_view path) {
  const store::Node* node = nullptr;
  const store::PermSet* parent_perms = nullptr;
  if (path == "/" || protocol::is_special(path)) {
    node = head_.find(path);
  } else {
    const std::string_view parent_path = protocol::parent_path(path);
    const store::Node* parent = head.find(parent_path);
    if (parent == nullptr) return nullptr;
    node = parent->find_child(protocol::base_name(path));
    if (!large_directories_.contains(parent_path)) parent_perms = parent->perms().get();
  }
  if (node == nullptr) return nullptr;
  if (adds_guest(*node->perms(), parent_perms)) {
    insert(path, node->perms()->owner());
  } else if (const auto found = nodes_.find(path); found != nodes_.end()) {
    erase(found);
  }
  return node;
}

void NodeIndex::update_children(std::string_view path, const store::Node& parent) {
  if (large_directories_.contains(path)) return;
  const bool is_large = parent.child_count() > kMaxRescannedChildren;
  for (store::NodeCursor child(parent); child; child.next()) {
    if (adds_guest(*child->perms(), is_large ? nullptr : parent.perms().get())) {
      insert(child_prefix(path).append(child->name()), child->perms()->owner());
    }
  }
  if (is_large) large_directories_.emplace(path);
}

void NodeIndex::insert(std::string_view path, DomId owner) {
  auto node = nodes_.lower_bound(path);
  if (node != nodes_.end() && node->first == path) {
    if (node->second == owner) return;
    node = erase(node);
  }
  if (std::ranges::count(scanned_directories(owner), protocol::parent_path(path)) != 0) return;
  node = nodes_.emplace_hint(node, path, owner);
  by_domain_.emplace(owner, node->first);
}

NodeIndex::Nodes::iterator NodeIndex::erase(Nodes::iterator node) {
  by_domain_.erase({node->second, node->first});
  return nodes_.erase(node);
}

void NodeIndex::erase_subtree(std::string_view path) {
  if (const auto found = nodes_.find(path); found != nodes_.end()) erase(found);
  const std::string prefix = child_prefix(path);
  auto node = nodes_.lower_bound(prefix);
  while (node != nodes_.end() && node->first.starts_with(prefix)) node = erase(node);

  auto directory = large_directories_.find(path);
  if (directory != large_directories_.end()) large_directories_.erase(directory);
  directory = large_directories_.lower_bound(prefix);
  while (directory != large_directories_.end() && directory->starts_with(prefix)) {
    directory = large_directories_.erase(directory);
  }
}

void NodeIndex::visit_owned(DomId domid, const Visit& visit) const {
  assert(complete());
  store::NodeCache head(head_);
  // An ancestor sorts before its descendants, so a stored node may have been visited already.
  std::unordered_set<const store::Node*> visited_directories;
  std::vector<Level> levels;
  std::string path;
  const auto open = [&](const store::Node& directory, std::string_view directory_path) {
    path = child_prefix(directory_path);
    levels.push_back({store::NodeCursor(directory), directory.perms().get(), path.size()});
  };
  // The following functions return false after kStop.
  const auto enter = [&](const store::Node& entered, std::string_view entered_path) {
    const Next next = visit(entered_path, entered);
    if (entered.child_count() != 0) visited_directories.insert(&entered);
    if (entered.child_count() != 0 && next == Next::kChildren) open(entered, entered_path);
    return next != Next::kStop;
  };
  const auto descend = [&] {
    while (!levels.empty()) {
      Level& level = levels.back();
      if (!level.child) {
        levels.pop_back();
        continue;
      }
      const store::Node& child = *level.child;
      level.child.next();
      if (child.perms()->owner() != domid) continue;
      path.resize(level.prefix_size);
      if (!enter(child, path.append(child.name()))) return false;
    }
    return true;
  };
  auto top = by_domain_.lower_bound({domid, {}});
  const auto visit_stored_until = [&](auto end) {
    for (; top != end && top->first == domid; ++top) {
      const std::string_view top_path = top->second;
      const bool has_parent = top_path != "/" && !protocol::is_special(top_path);
      const store::Node* parent = has_parent ? head.find(protocol::parent_path(top_path)) : nullptr;
      if (parent != nullptr && visited_directories.contains(parent)) continue;
      const store::Node* node = parent != nullptr
                                    ? parent->find_child(protocol::base_name(top_path))
                                    : head_.find(top_path);
      if (node != nullptr && !(enter(*node, top_path) && descend())) return false;
    }
    return true;
  };
  for (const std::string& scanned : scanned_directories(domid)) {
    if (!visit_stored_until(by_domain_.lower_bound({domid, scanned}))) return;
    const store::Node* directory = head_.find(scanned);
    // A directory that the guest owns is visited like any other of its nodes.
    if (directory == nullptr || directory->perms()->owner() == domid) continue;
    open(*directory, scanned);
    if (!descend()) return;
  }
  visit_stored_until(by_domain_.end());
}

}  // namespace vxs::daemon
