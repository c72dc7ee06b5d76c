#include "store/tree/tree.hh"

#include <cassert>
#include <utility>
#include <vector>

#include "store/tree/child_set.hh"
#include "store/tree/tree_impl.hh"
#include "store/tree/tree_load.hh"

namespace vxs::store {
namespace {

constexpr std::string_view kIntroduce = "@introduceDomain";
constexpr std::string_view kRelease = "@releaseDomain";

bool is_special(std::string_view path) noexcept { return !path.empty() && path.front() == '@'; }

/// The node count and heap usage of a subtree.
struct SubtreeSize {
  std::size_t nodes = 0;
  std::size_t bytes = 0;
};
// Measures the subtree at `top`. May throw std::bad_alloc.
SubtreeSize measure(Node& top) {
  SubtreeSize subtree;
  std::vector<Node*> pending;
  Node* node = &top;
  for (;;) {
    ++subtree.nodes;
    subtree.bytes += TreeImpl::chunk(*node);
    ChildSet* children = TreeImpl::children(*node);
    if (children != nullptr) {
      subtree.bytes += child_set_bytes(*children);
      child_for_each(children, [&pending](Node& child) { pending.push_back(&child); });
    }
    if (pending.empty()) return subtree;
    node = pending.back();
    pending.pop_back();
  }
}

/// A path split at its last slash: "/a/b/c" becomes "/a/b" and "c". The parent of "/c" is "/".
struct SplitPath {
  std::string_view parent;
  std::string_view name;
};
SplitPath split(std::string_view path) noexcept {
  const std::size_t slash = path.rfind('/');
  if (slash == std::string_view::npos || slash == 1) return {};  // "//c" is invalid
  return {path.substr(0, slash == 0 ? 1 : slash), path.substr(slash + 1)};
}

}  // namespace

Tree::Tree(TreeStats& stats, PermRef root_perms, PermRef introduce_perms, PermRef release_perms)
    : stats_(&stats) {
  Allocator allocator(stats, bytes_);
  const auto make = [&allocator](std::string_view name, PermRef perms) {
    return TreeImpl::make({.name = name,
                           .name_hash = ChildName::from_name(name).hash,
                           .value = {},
                           .perms = std::move(perms),
                           .generation = 0},
                          allocator);
  };
  // Frees the nodes already created if an allocation throws.
  struct Guard {
    TreeStats& stats;
    Node* nodes[3] = {};
    ~Guard() {
      Reaper reaper(stats);
      for (Node* node : nodes) reaper.drop(node);
    }
  } guard{stats};
  guard.nodes[0] = make("", std::move(root_perms));
  guard.nodes[1] = make(kIntroduce, std::move(introduce_perms));
  guard.nodes[2] = make(kRelease, std::move(release_perms));
  root_ = std::exchange(guard.nodes[0], nullptr);
  introduce_ = std::exchange(guard.nodes[1], nullptr);
  release_ = std::exchange(guard.nodes[2], nullptr);
  node_count_ = 1;
}

Tree::Tree(const Tree& other) noexcept
    : stats_(other.stats_),
      root_(other.root_),
      introduce_(other.introduce_),
      release_(other.release_),
      node_count_(other.node_count_),
      bytes_(other.bytes_) {
  other.reset_load_cursor();
  if (root_ == nullptr) return;
  TreeImpl::add_ref(root_);
  TreeImpl::add_ref(introduce_);
  TreeImpl::add_ref(release_);
}

Tree::Tree(Tree&& other) noexcept
    : stats_(other.stats_),
      root_(std::exchange(other.root_, nullptr)),
      introduce_(std::exchange(other.introduce_, nullptr)),
      release_(std::exchange(other.release_, nullptr)),
      node_count_(std::exchange(other.node_count_, 0)),
      bytes_(std::exchange(other.bytes_, 0)),
      load_cursor_(std::move(other.load_cursor_)) {}

Tree& Tree::operator=(const Tree& other) noexcept {
  if (this != &other) *this = Tree(other);
  return *this;
}

Tree& Tree::operator=(Tree&& other) noexcept {
  std::swap(stats_, other.stats_);
  std::swap(root_, other.root_);
  std::swap(introduce_, other.introduce_);
  std::swap(release_, other.release_);
  std::swap(node_count_, other.node_count_);
  std::swap(bytes_, other.bytes_);
  std::swap(load_cursor_, other.load_cursor_);
  return *this;
}

Tree::~Tree() {
  if (root_ == nullptr) return;
  Reaper reaper(*stats_);
  reaper.drop(root_);
  reaper.drop(introduce_);
  reaper.drop(release_);
}

const Node* Tree::find(std::string_view path) const noexcept { return lookup(path).node; }

Tree::Lookup Tree::lookup(std::string_view path) const noexcept {
  if (path.empty() || path.front() != '/') {
    if (path == kIntroduce) return {introduce_, introduce_, path.size()};
    if (path == kRelease) return {release_, release_, path.size()};
    return {nullptr, root_, 0};
  }
  if (path.size() == 1) return {root_, root_, 1};
  const Node* node = root_;
  std::size_t from = 1;
  for (;;) {
    const ChildName name = ChildName::scan(path, from);
    const Node* child = child_find(TreeImpl::children(*node), name);
    if (child == nullptr) return {nullptr, node, from == 1 ? 1 : from - 1};
    node = child;
    from += name.size + std::size_t{1};
    if (from > path.size()) return {node, node, path.size()};
  }
}

bool Tree::same_version(const Tree& other) const noexcept {
  return root_ == other.root_ && introduce_ == other.introduce_ && release_ == other.release_;
}

bool Tree::apply(const Change& change, Seq seq) {
  reset_load_cursor();
  if (is_special(change.path)) {
    return change.kind == ChangeKind::kSetPerms &&
           TreeImpl::set_special(*this, change.path, change.perms, seq);
  }
  if (change.path.empty() || change.value.size() > kMaxValueBytes) return false;
  switch (change.kind) {
    case ChangeKind::kCreate:
      return TreeImpl::create(*this, {&change, 1}, seq, 0);
    case ChangeKind::kWrite:
      return TreeImpl::write(*this, change, seq);
    case ChangeKind::kRemove:
      return TreeImpl::remove(*this, change, seq);
    case ChangeKind::kSetPerms:
      return TreeImpl::set_perms(*this, change, seq);
  }
  return false;  // a kind added by a later release
}

bool Tree::apply_run(std::span<const Change> run, Seq seq, Seq step) {
  assert(!run.empty() && run_length(run) == run.size());
  if (run.size() == 1) return apply(run.front(), seq);
  reset_load_cursor();
  return TreeImpl::create(*this, run, seq, step);
}

/// Restores the original root if a change is invalid or allocation fails, so that same_version()
/// still returns true for the handle and its copies. A root that no other handle shares need not be
/// restored: it is not replaced, and unsharing the nodes below it does not change the contents.
class TreeImpl::RollbackGuard {
 public:
  explicit RollbackGuard(Tree& tree) noexcept : tree_(tree) {
    if (tree.root_->references_ == 1) return;
    old_root_ = tree.root_;
    add_ref(old_root_);
    bytes_ = tree.bytes_;
  }
  RollbackGuard(const RollbackGuard&) = delete;
  RollbackGuard& operator=(const RollbackGuard&) = delete;
  ~RollbackGuard() {
    if (old_root_ == nullptr) return;
    tree_.bytes_ = bytes_;
    Reaper(*tree_.stats_).drop(std::exchange(tree_.root_, old_root_));
  }
  void commit() noexcept {
    // The count cannot reach zero, because another handle still references the old root.
    if (old_root_ != nullptr) --old_root_->references_;
    old_root_ = nullptr;
  }

 private:
  Tree& tree_;
  Node* old_root_ = nullptr;  ///< nullptr if the root was not shared, or after commit()
  std::size_t bytes_ = 0;
};

Node** TreeImpl::unshare_path(Tree& tree, std::string_view path, Allocator& allocator) {
  if (path.empty() || path.front() != '/') return nullptr;
  Node** slot = &tree.root_;
  if (path.size() == 1) return slot;
  std::size_t from = 1;
  do {
    unshare(*slot, allocator);
    const ChildName name = ChildName::scan(path, from);
    slot = child_unshare((*slot)->children_, name, allocator);
    from += name.size + std::size_t{1};
  } while (slot != nullptr && from <= path.size());
  return slot;
}

Node* TreeImpl::unshare_node(Tree& tree, std::string_view path, Allocator& allocator) {
  Node** slot = unshare_path(tree, path, allocator);
  if (slot == nullptr) return nullptr;
  unshare(*slot, allocator);
  return *slot;
}

Node* TreeImpl::make_run(std::span<const Change> run, Seq seq, Seq step, Allocator& allocator) {
  const std::size_t bytes_before = allocator.reachable();
  Node* head = nullptr;
  try {
    for (std::size_t i = run.size(); i-- > 0;) {
      const std::string_view name = split(run[i].path).name;
      // A parent takes the generation of the change that creates its child.
      const Seq change_index = head == nullptr ? i : i + 1;
      Node* node = make({.name = name,
                         .name_hash = ChildName::from_name(name).hash,
                         .value = run[i].value,
                         .perms = run[i].perms,
                         .generation = seq + change_index * step},
                        allocator);
      Node* const child = std::exchange(head, node);
      if (child == nullptr) continue;
      try {
        child_insert(node->children_, child, allocator);
      } catch (...) {
        Reaper(allocator.stats()).drop(child);
        throw;
      }
    }
  } catch (...) {
    Reaper(allocator.stats()).drop(head);
    allocator.remove_reachable(allocator.reachable() - bytes_before);
    throw;
  }
  return head;
}

bool TreeImpl::create(Tree& tree, std::span<const Change> run, Seq seq, Seq step) {
  for (const Change& change : run) {
    const SplitPath path = split(change.path);
    if (path.name.empty() || path.name.size() > kMaxNameBytes || !change.perms ||
        change.value.size() > kMaxValueBytes) {
      return false;
    }
  }
  const SplitPath first = split(run.front().path);
  Allocator allocator(*tree.stats_, tree.bytes_);
  RollbackGuard rollback(tree);
  Node* parent = unshare_node(tree, first.parent, allocator);
  if (parent == nullptr) return false;
  if (child_find(parent->children_, ChildName::from_name(first.name)) != nullptr) return false;

  const std::size_t bytes_before = allocator.reachable();
  Node* head = make_run(run, seq, step, allocator);
  const std::size_t bytes = allocator.reachable() - bytes_before;
  try {
    child_insert(parent->children_, head, allocator);
  } catch (...) {
    allocator.remove_reachable(bytes);
    Reaper(allocator.stats()).drop(head);
    throw;
  }
  parent->generation_ = seq;
  tree.node_count_ += run.size();
  rollback.commit();
  return true;
}

bool TreeImpl::write(Tree& tree, const Change& change, Seq seq) {
  Allocator allocator(*tree.stats_, tree.bytes_);
  RollbackGuard rollback(tree);
  Node** slot = unshare_path(tree, change.path, allocator);
  if (slot == nullptr) return false;
  set_value(*slot, change.value, seq, allocator);
  rollback.commit();
  return true;
}

bool TreeImpl::remove(Tree& tree, const Change& change, Seq seq) {
  const SplitPath path = split(change.path);
  if (path.name.empty()) return false;
  Allocator allocator(*tree.stats_, tree.bytes_);
  RollbackGuard rollback(tree);
  Node* parent = unshare_node(tree, path.parent, allocator);
  if (parent == nullptr) return false;
  const ChildName name = ChildName::from_name(path.name);
  Node* found = child_find(parent->children_, name);
  if (found == nullptr) return false;
  const SubtreeSize subtree = measure(*found);
  Node* node = child_remove(parent->children_, name, allocator);
  parent->generation_ = seq;
  tree.node_count_ -= subtree.nodes;
  tree.bytes_ -= subtree.bytes;
  rollback.commit();
  Reaper(allocator.stats()).drop(node);
  return true;
}

bool TreeImpl::set_perms(Tree& tree, const Change& change, Seq seq) {
  if (!change.perms) return false;
  Allocator allocator(*tree.stats_, tree.bytes_);
  RollbackGuard rollback(tree);
  Node* node = unshare_node(tree, change.path, allocator);
  if (node == nullptr) return false;
  node->perms_ = change.perms;
  node->generation_ = seq;
  rollback.commit();
  return true;
}

bool TreeImpl::set_special(Tree& tree, std::string_view path, PermRef perms, Seq seq) {
  if (!perms || (path != kIntroduce && path != kRelease)) return false;
  Allocator allocator(*tree.stats_, tree.bytes_);
  Node*& link = path == kIntroduce ? tree.introduce_ : tree.release_;
  unshare(link, allocator);
  link->perms_ = std::move(perms);
  link->generation_ = seq;
  return true;
}

}  // namespace vxs::store
