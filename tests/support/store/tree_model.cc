#include "tests/support/store/tree_model.hh"

#include <algorithm>

namespace vxs::store::test {
namespace {

std::string parent_path(std::string_view path) {
  const std::size_t slash = path.rfind('/');
  return slash == 0 ? "/" : std::string(path.substr(0, slash));
}

std::string join_names(const ModelNode& node) {
  std::string names;
  for (const std::string& name : node.children) names.append(name).push_back('\0');
  return names;
}

std::string node_difference(const std::string& path, const ModelNode& want, const Node& node) {
  if (node.value() != want.value) return path + ": value";
  if (!(node.perms() == want.perms)) return path + ": perms";
  if (node.generation() != want.generation) return path + ": generation";
  if (node.child_count() != want.children.size()) return path + ": child count";
  const std::string names = join_names(want);
  if (node.child_names_bytes() != names.size()) return path + ": size of child names";
  NodeCursor cursor(node);
  for (const std::string& name : want.children) {
    if (!cursor || cursor->name() != name) return path + ": cursor is not at " + name;
    if (node.find_child(name) != &*cursor) return path + ": find_child " + name;
    cursor.next();
  }
  if (cursor) return path + ": cursor returns extra children";
  if (node.find_child("missing") != nullptr) return path + ": found a nonexistent child";
  for (const std::size_t limit : {std::size_t{0}, std::size_t{7}, std::size_t{64}, names.size()}) {
    const std::size_t step = names.size() < 100 ? 1 : names.size() / 41;
    for (std::size_t offset = 0; offset <= names.size(); offset += step) {
      const std::string mismatch = slice_difference(node, names, offset, limit);
      if (!mismatch.empty()) return path + ": " + mismatch;
    }
  }
  return "";
}

}  // namespace

std::string child_path(std::string_view parent, std::string_view name) {
  std::string path(parent == "/" ? std::string_view() : parent);
  return path.append("/").append(name);
}

std::string slice_difference(const Node& node, const std::string& all_names, std::size_t offset,
                             std::size_t limit) {
  constexpr std::string_view kPrefix = "before";
  std::string out;
  out.append(kPrefix.data(), kPrefix.size());
  const bool end = node.append_child_names(out, offset, limit);
  // The result is the rest of the list if it fits, and otherwise ends after the last name that
  // does.
  std::string_view want = all_names;
  want.remove_prefix(std::min(offset, want.size()));
  const bool want_end = want.size() <= limit;
  if (!want_end) want = want.substr(0, want.substr(0, limit).rfind('\0') + 1);
  if (end == want_end && out.starts_with(kPrefix) &&
      out.compare(kPrefix.size(), out.size(), want.data(), want.size()) == 0) {
    return {};
  }
  return "child names at offset " + std::to_string(offset) + " with limit " + std::to_string(limit);
}

TreeModel::TreeModel(const PermRef& perms) {
  nodes_["/"].perms = perms;
  special_["@introduceDomain"].perms = perms;
  special_["@releaseDomain"].perms = perms;
}

bool TreeModel::apply(const Change& change, Seq seq) {
  const std::string path(change.path);
  auto& nodes = path.starts_with('@') ? special_ : nodes_;
  const auto found = nodes.find(path);
  const bool special = &nodes == &special_;
  switch (change.kind) {
    case ChangeKind::kCreate: {
      if (special || found != nodes.end() || !path.starts_with('/') || path.starts_with("//")) {
        return false;
      }
      const auto parent = nodes.find(parent_path(path));
      const std::string name = path.substr(path.rfind('/') + 1);
      if (parent == nodes.end() || name.empty() || !change.perms) return false;
      parent->second.children.push_back(name);
      parent->second.generation = seq;
      nodes[path] = {std::string(change.value), change.perms, seq, {}};
      return true;
    }
    case ChangeKind::kWrite:
      if (special || found == nodes.end()) return false;
      found->second.value = change.value;
      found->second.generation = seq;
      return true;
    case ChangeKind::kSetPerms:
      if (found == nodes.end() || !change.perms) return false;
      found->second.perms = change.perms;
      found->second.generation = seq;
      return true;
    case ChangeKind::kRemove: {
      if (special || found == nodes.end() || path == "/") return false;
      ModelNode& parent = nodes[parent_path(path)];
      std::erase(parent.children, path.substr(path.rfind('/') + 1));
      parent.generation = seq;
      nodes.erase(found);
      nodes.erase(nodes.lower_bound(path + '/'), nodes.lower_bound(path + char{'/' + 1}));
      return true;
    }
  }
  return false;
}

std::vector<std::string> TreeModel::paths() const {
  std::vector<std::string> paths;
  std::vector<std::string> stack{"/"};
  while (!stack.empty()) {
    const std::string path = stack.back();
    stack.pop_back();
    paths.push_back(path);
    const auto& children = nodes_.at(path).children;
    for (auto name = children.rbegin(); name != children.rend(); ++name) {
      stack.push_back(child_path(path, *name));
    }
  }
  return paths;
}

std::string TreeModel::difference(const Tree& tree) const {
  if (tree.node_count() != nodes_.size()) return "node count";
  for (const auto& [path, want] : special_) {
    const Node* node = tree.find(path);
    if (node == nullptr || node->name() != path) return path + ": missing";
    const std::string mismatch = node_difference(path, want, *node);
    if (!mismatch.empty()) return mismatch;
  }
  const std::vector<std::string> order = paths();
  std::size_t index = 0;
  std::string mismatch;
  tree.walk([&](std::string_view path, const Node& node) {
    if (index == order.size() || path != order[index]) {
      mismatch = "walk visited unexpected path " + std::string(path);
    } else if (tree.find(path) != &node) {
      mismatch = std::string(path) + ": find";
    } else if (tree.find(child_path(path, "missing")) != nullptr) {
      mismatch = std::string(path) + ": found a nonexistent child";
    } else {
      mismatch = node_difference(order[index], nodes_.at(order[index]), node);
    }
    ++index;
    return mismatch.empty();
  });
  if (mismatch.empty() && index != order.size()) mismatch = "walk ended early";
  return mismatch;
}

Tree TreeModel::build_tree(TreeStats& stats) const {
  const PermRef& perms = nodes_.at("/").perms;
  Tree tree(stats, perms, perms, perms);
  bool ok = true;
  for (const auto& [path, node] : special_) {
    ok = tree.load(path, node.value, node.perms, node.generation) && ok;
  }
  for (const std::string& path : paths()) {
    const ModelNode& node = nodes_.at(path);
    ok = tree.load(path, node.value, node.perms, node.generation) && ok;
  }
  // If loading failed, return an empty tree so that the comparison fails.
  if (!ok) tree = Tree(stats, perms, perms, perms);
  return tree;
}

}  // namespace vxs::store::test
