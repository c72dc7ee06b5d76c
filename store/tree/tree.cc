#include "store/tree/tree.hh"

#include <cassert>
#include <cstring>
#include <utility>
#include <vector>

#include "protocol/path.hh"
#include "store/base/hash_combine.hh"
#include "store/tree/allocator.hh"
#include "store/tree/child_name.hh"
#include "store/tree/child_set.hh"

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
SubtreeSize measure(NodeBlock& top) {
  SubtreeSize subtree;
  std::vector<NodeBlock*> pending;
  NodeBlock* node = &top;
  for (;;) {
    ++subtree.nodes;
    subtree.bytes += node_chunk(*node);
    ChildSet* children = node->children();
    if (children != nullptr) {
      subtree.bytes += child_set_bytes(*children);
      child_for_each(children, [&pending](NodeBlock& child) { pending.push_back(&child); });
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
SplitPath split_path(std::string_view path) noexcept {
  const std::size_t slash = path.rfind('/');
  if (slash == std::string_view::npos || slash == 1) return {};  // "//c" is invalid
  return {path.substr(0, slash == 0 ? 1 : slash), path.substr(slash + 1)};
}

struct NodeContent {
  std::string_view name;
  std::string_view value;
  PermRef perms;
  Seq generation = 0;
  bool with_child_slot = false;
};

NodeBlock* construct_node(const NodeContent& content, Allocator& allocator) {
  const std::size_t chunk =
      node_chunk(content.with_child_slot, content.name.size(), content.value.size());
  NodeBlock* node = Node::construct_block(allocator.allocate(chunk));
  ++allocator.stats().total_nodes;
  node->value_size = content.value.size() & kMaxValueBytes;
  node->name_size = content.name.size() & kMaxNameBytes;
  if (content.with_child_slot) {
    node->has_child_slot = 1;
    node->child_slot() = nullptr;
  }
  node->generation = content.generation;
  char* text = node->text();
  // An empty view may have a null data pointer, which memcpy() does not allow.
  if (!content.name.empty()) std::memcpy(text, content.name.data(), content.name.size());
  if (!content.value.empty()) {
    std::memcpy(text + content.name.size(), content.value.data(), content.value.size());
  }
  return node;
}

/// Creates a node with one reference and no children. REQUIRES: the name and value are within the
/// size limits.
NodeBlock* make_node(NodeContent content, Allocator& allocator) {
  assert(content.name.size() <= kMaxNameBytes && content.value.size() <= kMaxValueBytes);
  NodeBlock* node = construct_node(content, allocator);
  node->perms = std::move(content.perms);
  return node;
}

/// Copies `node` with a new value and generation. The copy has one reference and shares the
/// original's children.
NodeBlock* clone_node(const NodeBlock& node, std::string_view value, Seq generation,
                      Allocator& allocator, bool add_child_slot = false) {
  NodeBlock* copy = construct_node({.name = node.name(),
                                    .value = value,
                                    .perms = {},
                                    .generation = generation,
                                    .with_child_slot = add_child_slot || node.has_child_slot != 0},
                                   allocator);
  copy->perms = node.perms;
  if (node.has_child_slot != 0) copy->child_slot() = node.children();
  child_set_add_ref(copy->children());
  return copy;
}

/// Replaces the node at `link` with a private copy if it is shared. The block that contains `link`
/// must not be shared.
void unshare(NodeBlock*& link, Allocator& allocator) {
  NodeBlock* shared = link;
  if (shared->references == 1) return;
  link = clone_node(*shared, shared->value(), shared->generation, allocator);
  --shared->references;
  allocator.remove_reachable(node_chunk(*shared));
}

/// Replaces the node at `link` with `copy`, and takes over the reference to `copy`.
void replace_node(NodeBlock*& link, NodeBlock* copy, Allocator& allocator) noexcept {
  allocator.remove_reachable(node_chunk(*link));
  Reaper(allocator.stats()).drop(std::exchange(link, copy));
}

/// Like unshare(), but also gives the node a child slot.
void unshare_parent(NodeBlock*& link, Allocator& allocator) {
  if (link->has_child_slot != 0) return unshare(link, allocator);
  replace_node(link, clone_node(*link, link->value(), link->generation, allocator, true),
               allocator);
}

void set_value(NodeBlock*& link, std::string_view value, Seq generation, Allocator& allocator) {
  NodeBlock& node = *link;
  if (node.references != 1 ||
      node_chunk(node.has_child_slot != 0, node.name_size, value.size()) != node_chunk(node)) {
    return replace_node(link, clone_node(node, value, generation, allocator), allocator);
  }
  if (!value.empty()) std::memmove(node.text() + node.name_size, value.data(), value.size());
  node.value_size = value.size() & kMaxValueBytes;
  node.generation = generation;
}

/// Unshares the node at `link` and the path to its child `name`. Returns the slot that points to
/// the child, or nullptr if there is no such child.
[[gnu::always_inline]] inline NodeBlock** unshare_step(NodeBlock*& link, const ChildName& name,
                                                       Allocator& allocator) {
  ChildSet* const set = link->children();
  if (set == nullptr) return nullptr;
  if (link->references == 1 && set->references == 1 && set->kind == ChildSetKind::kSmall) {
    SmallSet& small_set = static_cast<SmallSet&>(*set);
    const std::size_t pos = small_find(small_set, name);
    return pos == set->count ? nullptr : small_set.children() + pos;
  }
  unshare(link, allocator);
  return child_unshare(link->child_slot(), name, allocator);
}

/// Unshares the ancestors of `path` and returns the slot that points to its node, or nullptr if the
/// node does not exist. The node itself may still be shared.
NodeBlock** unshare_path(NodeBlock*& root, std::string_view path, Allocator& allocator) {
  if (path.empty() || path.front() != '/') return nullptr;
  NodeBlock** slot = &root;
  if (path.size() == 1) return slot;
  std::size_t from = 1;
  do {
    const ChildName name = ChildName::scan(path, from);
    slot = unshare_step(*slot, name, allocator);
    from += name.size + std::size_t{1};
  } while (slot != nullptr && from <= path.size());
  return slot;
}

/// Unshares and returns the node at `path`, or returns nullptr if it does not exist.
NodeBlock* unshare_node(NodeBlock*& root, std::string_view path, Allocator& allocator) {
  NodeBlock** slot = unshare_path(root, path, allocator);
  if (slot == nullptr) return nullptr;
  unshare(*slot, allocator);
  return *slot;
}

/// Creates the nodes of a run, deepest first, and returns the topmost node with one reference.
/// Provides the strong exception guarantee.
NodeBlock* make_run(std::span<const Change> run, Seq seq, Seq step, Allocator& allocator) {
  const std::size_t bytes_before = allocator.reachable();
  NodeBlock* head = nullptr;
  try {
    for (std::size_t i = run.size(); i-- > 0;) {
      const std::string_view name = split_path(run[i].path).name;
      // A parent takes the generation of the change that creates its child.
      const Seq change_index = head == nullptr ? i : i + 1;
      NodeBlock* node = make_node({.name = name,
                                   .value = run[i].value,
                                   .perms = run[i].perms,
                                   .generation = seq + change_index * step,
                                   .with_child_slot = head != nullptr},
                                  allocator);
      NodeBlock* const child = std::exchange(head, node);
      if (child == nullptr) continue;
      try {
        child_insert(node->child_slot(), child, allocator);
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

/// Restores the original root if a change is invalid or allocation fails, so that same_version()
/// still returns true for the handle and its copies. A root that no other handle shares need not be
/// restored: it is not replaced, and unsharing the nodes below it does not change the contents.
class RollbackGuard {
 public:
  RollbackGuard(TreeStats& stats, NodeBlock*& root, std::size_t& bytes) noexcept
      : stats_(stats), root_(root), bytes_(bytes) {
    if (root->references == 1) return;
    old_root_ = root;
    add_ref(old_root_);
    old_bytes_ = bytes;
  }
  RollbackGuard(const RollbackGuard&) = delete;
  RollbackGuard& operator=(const RollbackGuard&) = delete;
  ~RollbackGuard() {
    if (old_root_ == nullptr) return;
    bytes_ = old_bytes_;
    Reaper(stats_).drop(std::exchange(root_, old_root_));
  }
  void commit() noexcept {
    // The count cannot reach zero, because another handle still references the old root.
    if (old_root_ != nullptr) --old_root_->references;
    old_root_ = nullptr;
  }

 private:
  TreeStats& stats_;
  NodeBlock*& root_;
  std::size_t& bytes_;
  NodeBlock* old_root_ = nullptr;  ///< nullptr if the root was not shared, or after commit()
  std::size_t old_bytes_ = 0;
};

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

/// The most recently loaded node and its ancestors, all of which are unshared. Loading a child of
/// one of these nodes needs no path lookup.
struct Tree::LoadCursor {
  std::vector<NodeBlock*> nodes;  ///< "/" first
  /// The path of nodes.back(), which is "" for the root. Not maintained by load_next().
  std::optional<std::string> last_path{};

  /// Starts at the root, and unshares it.
  LoadCursor(NodeBlock*& root, Allocator& allocator) {
    unshare(root, allocator);
    nodes.push_back(root);
  }
  /// Moves to the node at `path`, which is "" for the root. Returns false if it does not exist.
  [[nodiscard]] bool seek(std::string_view path, Allocator& allocator);
};

bool Tree::LoadCursor::seek(std::string_view path, Allocator& allocator) {
  if (last_path && protocol::is_within(*last_path, path)) {
    for (std::size_t size = last_path->size(); size > path.size(); nodes.pop_back())
      size -= nodes.back()->name().size() + 1;
    return true;
  }
  nodes.resize(1);
  for (std::size_t from = 1; from <= path.size();) {
    const ChildName name = ChildName::scan(path, from);
    from += name.size + std::size_t{1};
    NodeBlock** slot = unshare_step(nodes.back(), name, allocator);
    if (slot == nullptr) return false;
    unshare(*slot, allocator);
    nodes.push_back(*slot);
  }
  return true;
}

Tree::Tree(TreeStats& stats, PermRef root_perms, PermRef introduce_perms, PermRef release_perms)
    : stats_(&stats) {
  Allocator allocator(stats, bytes_);
  const auto make = [&allocator](std::string_view name, PermRef perms) {
    return make_node({.name = name,
                      .value = {},
                      .perms = std::move(perms),
                      .generation = 0,
                      .with_child_slot = name.empty()},
                     allocator);
  };
  // Frees the nodes already created if an allocation throws.
  struct Guard {
    TreeStats& stats;
    NodeBlock* nodes[3] = {};
    ~Guard() {
      Reaper reaper(stats);
      for (NodeBlock* node : nodes) reaper.drop(node);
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
  other.load_cursor_.reset();
  if (root_ == nullptr) return;
  add_ref(root_);
  add_ref(introduce_);
  add_ref(release_);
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
  const auto found = [path](const NodeBlock* node) {
    return Lookup{Node::from_block(node), Node::from_block(node), path.size()};
  };
  if (path.empty() || path.front() != '/') {
    if (path == kIntroduce) return found(introduce_);
    if (path == kRelease) return found(release_);
    return {nullptr, &root(), 0};
  }
  if (path.size() == 1) return found(root_);
  const NodeBlock* node = root_;
  std::size_t from = 1;
  for (;;) {
    const ChildName name = ChildName::scan(path, from);
    const NodeBlock* child = child_find(node->children(), name);
    if (child == nullptr) return {nullptr, Node::from_block(node), from == 1 ? 1 : from - 1};
    node = child;
    from += name.size + std::size_t{1};
    if (from > path.size()) return found(node);
  }
}

bool Tree::same_version(const Tree& other) const noexcept {
  return root_ == other.root_ && introduce_ == other.introduce_ && release_ == other.release_;
}

bool Tree::apply(const Change& change, Seq seq) {
  load_cursor_.reset();
  if (is_special(change.path)) {
    return change.kind == ChangeKind::kSetPerms && set_special(change.path, change.perms, seq);
  }
  if (change.path.empty() || change.value.size() > kMaxValueBytes) return false;
  switch (change.kind) {
    case ChangeKind::kCreate:
      return create({&change, 1}, seq, 0);
    case ChangeKind::kWrite:
      return write(change.path, change.value, seq).has_value();
    case ChangeKind::kRemove:
      return remove(change, seq);
    case ChangeKind::kSetPerms:
      return set_perms(change, seq);
  }
  return false;  // a kind added by a later release
}

bool Tree::apply_run(std::span<const Change> run, Seq seq, Seq step) {
  assert(!run.empty() && run_length(run) == run.size());
  if (run.size() == 1) return apply(run.front(), seq);
  load_cursor_.reset();
  return create(run, seq, step);
}

bool Tree::create(std::span<const Change> run, Seq seq, Seq step) {
  for (const Change& change : run) {
    const SplitPath path = split_path(change.path);
    if (path.name.empty() || path.name.size() > kMaxNameBytes || !change.perms ||
        change.value.size() > kMaxValueBytes) {
      return false;
    }
  }
  const SplitPath first = split_path(run.front().path);
  Allocator allocator(*stats_, bytes_);
  RollbackGuard rollback(*stats_, root_, bytes_);
  NodeBlock** slot = unshare_path(root_, first.parent, allocator);
  if (slot == nullptr) return false;
  unshare_parent(*slot, allocator);
  NodeBlock* parent = *slot;
  if (child_find(parent->children(), ChildName::from_name(first.name)) != nullptr) return false;

  const std::size_t bytes_before = allocator.reachable();
  NodeBlock* head = make_run(run, seq, step, allocator);
  const std::size_t bytes = allocator.reachable() - bytes_before;
  try {
    child_insert(parent->child_slot(), head, allocator);
  } catch (...) {
    allocator.remove_reachable(bytes);
    Reaper(allocator.stats()).drop(head);
    throw;
  }
  parent->generation = seq;
  node_count_ += run.size();
  rollback.commit();
  return true;
}

std::optional<Tree::Overwritten> Tree::write(std::string_view path, std::string_view value,
                                             Seq seq) {
  load_cursor_.reset();
  if (value.size() > kMaxValueBytes) return std::nullopt;
  Allocator allocator(*stats_, bytes_);
  RollbackGuard rollback(*stats_, root_, bytes_);
  NodeBlock** slot = unshare_path(root_, path, allocator);
  if (slot == nullptr) return std::nullopt;
  const Overwritten old{.perms = (*slot)->perms.get(), .value_size = (*slot)->value_size};
  set_value(*slot, value, seq, allocator);
  rollback.commit();
  return old;
}

bool Tree::remove(const Change& change, Seq seq) {
  const SplitPath path = split_path(change.path);
  if (path.name.empty()) return false;
  Allocator allocator(*stats_, bytes_);
  RollbackGuard rollback(*stats_, root_, bytes_);
  NodeBlock* parent = unshare_node(root_, path.parent, allocator);
  if (parent == nullptr) return false;
  const ChildName name = ChildName::from_name(path.name);
  NodeBlock* found = child_find(parent->children(), name);
  if (found == nullptr) return false;
  const SubtreeSize subtree = measure(*found);
  NodeBlock* node = child_remove(parent->child_slot(), name, allocator);
  parent->generation = seq;
  node_count_ -= subtree.nodes;
  bytes_ -= subtree.bytes;
  rollback.commit();
  Reaper(allocator.stats()).drop(node);
  return true;
}

bool Tree::set_perms(const Change& change, Seq seq) {
  if (!change.perms) return false;
  Allocator allocator(*stats_, bytes_);
  RollbackGuard rollback(*stats_, root_, bytes_);
  NodeBlock* node = unshare_node(root_, change.path, allocator);
  if (node == nullptr) return false;
  node->perms = change.perms;
  node->generation = seq;
  rollback.commit();
  return true;
}

bool Tree::set_special(std::string_view path, PermRef perms, Seq seq) {
  if (!perms || (path != kIntroduce && path != kRelease)) return false;
  Allocator allocator(*stats_, bytes_);
  NodeBlock*& link = path == kIntroduce ? introduce_ : release_;
  unshare(link, allocator);
  link->perms = std::move(perms);
  link->generation = seq;
  return true;
}

bool Tree::load(std::string_view path, std::string_view value, PermRef perms, Seq generation) {
  if (!perms || value.size() > kMaxValueBytes || path.empty()) return false;
  if (path.front() == '@') {
    return value.empty() && set_special(path, std::move(perms), generation);
  }
  if (path.front() != '/' || path.starts_with("//")) return false;
  Allocator allocator(*stats_, bytes_);
  if (path.size() == 1) {
    set_value(root_, value, generation, allocator);
    root_->perms = std::move(perms);
    load_cursor_.reset();  // set_value() may have reallocated the root
    return true;
  }
  // The cursor is discarded unless the node is loaded.
  auto cursor = std::move(load_cursor_);
  if (cursor == nullptr) cursor = std::make_unique<LoadCursor>(root_, allocator);
  const std::size_t slash = path.rfind('/');
  if (!cursor->seek(path.substr(0, slash), allocator)) return false;
  if (!cursor->last_path) cursor->last_path.emplace();
  cursor->last_path->assign(path);
  return load_child(std::move(cursor), path.substr(slash + 1), value, std::move(perms), generation);
}

bool Tree::load_next(std::size_t depth, std::string_view name, std::string_view value,
                     PermRef perms, Seq generation) {
  Allocator allocator(*stats_, bytes_);
  auto cursor = std::move(load_cursor_);
  if (cursor == nullptr) cursor = std::make_unique<LoadCursor>(root_, allocator);
  if (depth == 0 || depth > cursor->nodes.size() || !perms || value.size() > kMaxValueBytes)
    return false;
  cursor->nodes.resize(depth);
  cursor->last_path.reset();
  return load_child(std::move(cursor), name, value, std::move(perms), generation);
}

bool Tree::load_child(std::unique_ptr<LoadCursor> cursor, std::string_view name,
                      std::string_view value, PermRef perms, Seq generation) {
  std::vector<NodeBlock*>& nodes = cursor->nodes;
  const ChildName key = ChildName::from_name(name);
  if (name.empty() || name.size() > kMaxNameBytes || key.size != name.size() ||
      child_find(nodes.back()->children(), key) != nullptr) {
    return false;
  }
  Allocator allocator(*stats_, bytes_);
  if (nodes.back()->has_child_slot == 0) {  // not the root, which always has a slot
    NodeBlock*& link = *unshare_step(nodes[nodes.size() - 2],
                                     ChildName::from_name(nodes.back()->name()), allocator);
    unshare_parent(link, allocator);
    nodes.back() = link;
  }
  NodeBlock* const parent = nodes.back();
  NodeBlock*& node = nodes.emplace_back();
  node =
      make_node({.name = name, .value = value, .perms = std::move(perms), .generation = generation},
                allocator);
  try {
    child_insert(parent->child_slot(), node, allocator);
  } catch (...) {
    allocator.remove_reachable(node_chunk(*node));
    Reaper(allocator.stats()).drop(node);
    throw;
  }
  ++node_count_;
  load_cursor_ = std::move(cursor);
  return true;
}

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
  std::uint64_t sum = hash_combine(2, node_count_) + node_hash(kRootPathHash, root());
  for (const Node* special : {Node::from_block(introduce_), Node::from_block(release_)}) {
    sum += node_hash(hash_text(1, special->name()), *special);
  }
  std::vector<Level> levels{{NodeCursor(root()), kRootPathHash}};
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
