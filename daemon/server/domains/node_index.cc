#include "daemon/server/domains/node_index.hh"

#include <algorithm>
#include <cassert>
#include <iterator>

namespace vxs::daemon {

void NodeIndex::start_build(const store::Tree& tree) {
  nodes_.clear();
  by_domain_.clear();
  for (const std::string_view path : {"/", "@introduceDomain", "@releaseDomain"}) {
    insert_from_head(tree, path);
  }
  walk_.emplace(Walk{.tree = tree});
  walk_->path = "/";
  walk_->levels.push_back({store::NodeCursor(walk_->tree.root()), walk_->path.size()});
}

bool NodeIndex::build(const store::Tree& head, std::size_t count) {
  for (; walk_ && count > 0; --count) {
    Walk::Level& level = walk_->levels.back();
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
    insert_from_head(head, path);
    if (node.child_count() == 0) continue;
    path.push_back('/');
    walk_->levels.push_back({store::NodeCursor(node), path.size()});
  }
  return complete();
}

void NodeIndex::finish(const store::Tree& head) {
  while (!build(head, std::size_t{1} << 20)) {
  }
}

void NodeIndex::insert_from_head(const store::Tree& head, std::string_view path) {
  if (const store::Node* node = head.find(path)) (void)insert(path, node->perms(), nodes_.end());
}

void NodeIndex::apply(std::span<const store::Change> changes) {
  // A new node's first child sorts directly after it, or nearly so, which makes a good hint.
  auto next = nodes_.end();
  for (const auto& change : changes) {
    switch (change.kind) {
      case store::ChangeKind::kWrite:
        break;
      case store::ChangeKind::kCreate:
        next = insert(change.path, change.perms, next);
        break;
      case store::ChangeKind::kSetPerms:
        erase(change.path);
        next = insert(change.path, change.perms, nodes_.end());
        break;
      case store::ChangeKind::kRemove:
        erase_subtree(change.path);
        next = nodes_.end();
        break;
    }
  }
}

NodeIndex::Nodes::iterator NodeIndex::insert(std::string_view path, const store::PermRef& perms,
                                             Nodes::iterator hint) {
  const auto entries = perms->entries();
  const auto refers_to_guest = [this](const auto& entry) { return is_guest(entry.domid); };
  if (std::none_of(entries.begin(), entries.end(), refers_to_guest)) return hint;
  const auto inserted = nodes_.insert_or_assign(hint, std::string(path), perms);
  for (const auto& entry : entries) {
    if (is_guest(entry.domid)) by_domain_[entry.domid].insert(&*inserted);
  }
  return std::next(inserted);
}

void NodeIndex::unlink(const Node& node) {
  for (const auto& entry : node.second->entries()) {
    const auto found = by_domain_.find(entry.domid);
    if (found == by_domain_.end()) continue;
    found->second.erase(&node);
    if (found->second.empty()) by_domain_.erase(found);
  }
}

void NodeIndex::erase(std::string_view path) {
  const auto found = nodes_.find(path);
  if (found == nodes_.end()) return;
  unlink(*found);
  nodes_.erase(found);
}

void NodeIndex::erase_subtree(std::string_view path) {
  if (nodes_.empty()) return;
  erase(path);
  // All descendants are in the range ["path/", "path0"), because '0' follows '/' in ASCII.
  scratch_.assign(path).push_back('/');
  const auto first = nodes_.lower_bound(scratch_);
  scratch_.back() = '0';
  auto node = first;
  for (; node != nodes_.end() && node->first < scratch_; ++node) unlink(*node);
  nodes_.erase(first, node);
}

std::vector<NodeIndex::Entry> NodeIndex::nodes_referring_to(DomId domid) const {
  assert(complete());
  std::vector<Entry> nodes;
  const auto found = by_domain_.find(domid);
  if (found == by_domain_.end()) return nodes;
  nodes.reserve(found->second.size());
  for (const Node* node : found->second) nodes.push_back({node->first, node->second});
  return nodes;
}

}  // namespace vxs::daemon
