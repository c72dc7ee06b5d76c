// Iterative traversals of a tree. Their only state is one heap-allocated cursor per level.
#include <vector>

#include "store/base/hash_combine.hh"
#include "store/tree/tree.hh"

namespace vxs::store {
namespace {

std::uint64_t content_hash(std::uint64_t path_hash, const Node& node) noexcept {
  std::uint64_t h = hash_text(path_hash, node.value());
  h = hash_combine(h, node.generation());
  if (!node.perms()) return hash_combine(h, 1);
  for (const protocol::PermEntry& entry : node.perms()->entries()) {
    h = hash_combine(h,
                     (std::uint64_t{entry.domid} << 8) | static_cast<std::uint64_t>(entry.access));
    h = hash_combine(h, entry.incarnation);
  }
  return hash_combine(h, node.perms()->entries().size());
}

/// Hashes a node's contents and the order of its children. `path_hash` is the hash of its path.
std::uint64_t node_hash(std::uint64_t path_hash, const Node& node) noexcept {
  std::uint64_t h = content_hash(path_hash, node);
  for (NodeCursor child(node); child; child.next()) h = hash_text(h, child->name());
  return h;
}

}  // namespace

void Tree::walk(const std::function<bool(std::string_view path, const Node& node)>& visit) const {
  walk_from("/", visit);
}

void Tree::walk_from(
    std::string_view path,
    const std::function<bool(std::string_view path, const Node& node)>& visit) const {
  const Node* top = find(path);
  if (top == nullptr || !visit(path, *top)) return;
  struct Level {
    NodeCursor children;
    std::size_t length;  // length of the parent's path; 0 for "/"
  };
  std::string current_path(path == "/" ? std::string_view() : path);
  std::vector<Level> levels{{NodeCursor(*top), current_path.size()}};
  while (!levels.empty()) {
    Level& level = levels.back();
    if (!level.children) {
      levels.pop_back();
      continue;
    }
    const Node& node = *level.children;
    level.children.next();
    current_path.resize(level.length);
    current_path += '/';
    current_path += node.name();
    if (!visit(current_path, node)) return;
    if (node.child_count() != 0) levels.push_back({NodeCursor(node), current_path.size()});
  }
}

// A live update compares the hashes computed by the old and new binaries, so the result must remain
// stable across releases.
std::uint64_t Tree::state_hash() const {
  struct Level {
    NodeCursor children;
    std::uint64_t path_hash;  // hash of the parent's path
  };
  constexpr std::uint64_t kRootPathHash = 0;
  std::uint64_t sum = hash_combine(2, node_count_) + node_hash(kRootPathHash, *root_);
  for (const Node* special : {introduce_, release_}) {
    sum += node_hash(hash_text(1, special->name()), *special);
  }
  std::vector<Level> levels{{NodeCursor(*root_), kRootPathHash}};
  while (!levels.empty()) {
    Level& level = levels.back();
    if (!level.children) {
      levels.pop_back();
      continue;
    }
    const Node& node = *level.children;
    level.children.next();
    const std::uint64_t path_hash = hash_text(level.path_hash, node.name());
    sum += node_hash(path_hash, node);
    if (node.child_count() != 0) levels.push_back({NodeCursor(node), path_hash});
  }
  return sum;
}

}  // namespace vxs::store
