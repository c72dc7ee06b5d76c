#include "daemon/server/domains/node_index.hh"

#include <algorithm>
#include <cassert>
#include <unordered_set>

#include "protocol/path.hh"

namespace vxs::daemon {
namespace {

/// A directory with more children is scanned only once; see NodeIndex::large_directories_.
constexpr std::size_t kMaxRescannedChildren = 32;
/// A parent's list with more entries is not searched, because that would take quadratic time.
constexpr std::size_t kMaxSearchedEntries = 8;

bool refers_to(const store::PermSet& perms, DomId domid) noexcept {
  return std::ranges::any_of(perms.entries(),
                             [domid](const auto& entry) { return entry.domid == domid; });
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

bool NodeIndex::adds_guest(const store::PermSet& perms,
                           const store::PermSet* parent) const noexcept {
  if (&perms == parent) return false;
  const bool can_search = parent != nullptr && parent->entries().size() <= kMaxSearchedEntries;
  return std::ranges::any_of(perms.entries(), [&](const auto& entry) {
    return is_guest(entry.domid) && !(can_search && refers_to(*parent, entry.domid));
  });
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
    insert(path, node->perms());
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
      insert(child_prefix(path).append(child->name()), child->perms());
    }
  }
  if (is_large) large_directories_.emplace(path);
}

void NodeIndex::insert(std::string_view path, const store::PermRef& perms) {
  auto node = nodes_.lower_bound(path);
  if (node != nodes_.end() && node->first == path) {
    if (node->second == perms) return;
    node = erase(node);
  }
  node = nodes_.emplace_hint(node, path, perms);
  for (const auto& entry : perms->entries()) {
    if (is_guest(entry.domid)) by_domain_.emplace(entry.domid, node->first);
  }
}

NodeIndex::Nodes::iterator NodeIndex::erase(Nodes::iterator node) {
  for (const auto& entry : node->second->entries()) {
    if (is_guest(entry.domid)) by_domain_.erase({entry.domid, node->first});
  }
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

void NodeIndex::visit_referring(
    DomId domid,
    const std::function<void(std::string_view path, const store::Node&)>& visit) const {
  assert(complete());
  store::NodeCache head(head_);
  // An ancestor sorts before its descendants, so a stored node may have been visited already.
  std::unordered_set<const store::Node*> visited_directories;
  std::vector<Level> levels;
  for (auto top = by_domain_.lower_bound({domid, {}});
       top != by_domain_.end() && top->first == domid; ++top) {
    const std::string_view top_path = top->second;
    const bool has_parent = top_path != "/" && !protocol::is_special(top_path);
    const store::Node* parent = has_parent ? head.find(protocol::parent_path(top_path)) : nullptr;
    if (parent != nullptr && visited_directories.contains(parent)) continue;
    const store::Node* node = parent != nullptr ? parent->find_child(protocol::base_name(top_path))
                                                : head_.find(top_path);
    if (node == nullptr) continue;
    std::string path;
    const auto enter = [&](const store::Node& entered, std::string_view entered_path) {
      visit(entered_path, entered);
      if (entered.child_count() == 0) return;
      visited_directories.insert(&entered);
      path = child_prefix(entered_path);
      levels.push_back({store::NodeCursor(entered), entered.perms().get(), path.size()});
    };
    enter(*node, top_path);
    while (!levels.empty()) {
      Level& level = levels.back();
      if (!level.child) {
        levels.pop_back();
        continue;
      }
      const store::Node& child = *level.child;
      level.child.next();
      if (child.perms().get() != level.parent_perms && !refers_to(*child.perms(), domid)) continue;
      path.resize(level.prefix_size);
      enter(child, path.append(child.name()));
    }
  }
}

std::vector<NodeIndex::Entry> NodeIndex::nodes_referring_to(DomId domid,
                                                            std::size_t max_unowned) const {
  std::vector<Entry> nodes;
  visit_referring(domid, [&](std::string_view path, const store::Node& node) {
    if (node.perms()->owner() != domid) {
      if (max_unowned == 0) return;
      --max_unowned;
    }
    nodes.push_back({std::string(path), node.perms()});
  });
  return nodes;
}

std::size_t NodeIndex::count_referring_to(DomId domid) const {
  std::size_t count = 0;
  visit_referring(domid, [&count](std::string_view, const store::Node&) { ++count; });
  return count;
}

}  // namespace vxs::daemon
