#include "daemon/server/watches/watch_trie.hh"

#include <algorithm>
#include <cassert>
#include <cstring>
#include <memory>
#include <span>

#include "protocol/path.hh"

namespace vxs::daemon {
namespace {

constexpr std::uint32_t kNoDepth = ~std::uint32_t{0};
/// Marks an unused entry.
constexpr std::uint32_t kNoEntry = kNoDepth - 1;
constexpr std::size_t kInitialBuckets = 64;

/// Returns the size of the glibc heap chunk for an allocation of `bytes`.
std::size_t chunk_size(std::size_t bytes) noexcept {
  return bytes == 0 ? 0 : std::max<std::size_t>(32, (bytes + 8 + 15) & ~std::size_t{15});
}

std::string_view first_component(std::string_view rest) noexcept {
  const std::size_t slash = rest.find('/');
  return slash == std::string_view::npos ? rest : rest.substr(0, slash);
}

/// Strips the leading slash, so "/a/b" becomes "a/b". Special paths are returned unchanged.
std::string_view strip_root(std::string_view path) noexcept {
  return path.starts_with('/') ? path.substr(1) : path;
}

std::uint32_t count_components(std::string_view rest) noexcept {
  return rest.empty() ? 0 : 1 + static_cast<std::uint32_t>(std::ranges::count(rest, '/'));
}

/// Removes a leading label of `label_size` bytes, and the slash that follows it, from `rest`.
std::string_view strip_label(std::string_view rest, std::size_t label_size) noexcept {
  return rest.size() == label_size ? std::string_view() : rest.substr(label_size + 1);
}

/// Returns the length in bytes of the longest common prefix that consists of whole components.
std::size_t common_prefix_size(std::string_view a, std::string_view b) noexcept {
  const auto [in_a, in_b] = std::ranges::mismatch(a, b);
  auto length = static_cast<std::size_t>(in_a - a.begin());
  const auto at_boundary = [length](std::string_view text) {
    return length == text.size() || text[length] == '/';
  };
  if (at_boundary(a) && at_boundary(b)) return length;
  length = a.substr(0, length).rfind('/');
  return length == std::string_view::npos ? 0 : length;
}

}  // namespace

struct WatchTrie::Node {
  Node* parent = nullptr;
  Node* first_child = nullptr;
  Node* next = nullptr;  ///< next sibling
  Node* previous = nullptr;
  Node* next_hashed = nullptr;
  std::string label;  ///< the components between the parent and this node
  /// Most paths have one watch, which is stored in `single`. Several are all stored in `several`.
  std::unique_ptr<std::vector<Entry>> several;
  [[no_unique_address]] Entry single{0, 0, kNoEntry};
  std::uint32_t level = 0;  ///< the number of components from the root

  /// Returns the watches, sorted by key().
  [[nodiscard]] std::span<const Entry> entries() const noexcept {
    if (several) return *several;
    return {&single, single.depth == kNoEntry ? 0U : 1U};
  }
  /// If this throws std::bad_alloc, the node is unchanged.
  void insert(const Entry& entry) {
    if (several) {
      several->insert(std::ranges::lower_bound(*several, entry.key(), {}, &Entry::key), entry);
    } else if (single.depth == kNoEntry) {
      single = entry;
    } else {
      several = std::make_unique<std::vector<Entry>>(
          single.key() < entry.key() ? std::vector{single, entry} : std::vector{entry, single});
    }
  }
  void erase(std::ptrdiff_t index) noexcept {
    single.depth = kNoEntry;
    if (!several) return;
    several->erase(several->begin() + index);
    if (several->size() == 1) {
      single = several->front();
      several.reset();
    } else if (several->capacity() > 16 && several->size() * 4 < several->capacity()) {
      try {
        several->shrink_to_fit();
      } catch (const std::bad_alloc&) {
        // Shrinking is optional, so keep the excess capacity.
      }
    }
  }

  [[nodiscard]] std::size_t bytes() const noexcept {
    const bool label_is_inline = label.capacity() <= std::string().capacity();
    return chunk_size(sizeof(Node)) + (label_is_inline ? 0 : chunk_size(label.capacity() + 1)) +
           (several ? chunk_size(sizeof(std::vector<Entry>)) +
                          chunk_size(several->capacity() * sizeof(Entry))
                    : 0);
  }
  /// Calls `visit` for each entry. If it returns false, skips that owner's remaining entries.
  template <typename VisitEntry>
  void for_each(const VisitEntry& visit) const {
    const auto all = entries();
    for (auto it = all.begin(); it != all.end();) {
      it = visit(*it) ? it + 1
                      : std::ranges::upper_bound(it, all.end(), it->owner, {}, &Entry::owner);
    }
  }
};

/// The result of looking up a path in the trie.
struct WatchTrie::Position {
  Node* node = nullptr;   ///< the node for the longest prefix of the path that has one
  std::string_view rest;  ///< the remainder of the path below `node`
};

WatchTrie::WatchTrie() : buckets_(kInitialBuckets) {
  // Guests choose the names, so seed the hash unpredictably to keep the chains short. The seed has
  // no effect on results or their order.
  seed_ = reinterpret_cast<std::uintptr_t>(buckets_.data()) * 0x9E3779B97F4A7C15U;
  auto absolute = std::make_unique<Node>();
  special_ = new Node;
  absolute_ = absolute.release();
}

WatchTrie::~WatchTrie() {
  for (Node* root : {absolute_, special_}) {
    Node* node = root;
    while (node != nullptr) {
      if (node->first_child != nullptr) {
        node = node->first_child;
        continue;
      }
      const std::unique_ptr<Node> leaf(node);
      node = leaf->parent;
      if (node != nullptr) node->first_child = leaf->next;
    }
  }
}

std::size_t WatchTrie::bytes() const noexcept {
  return bytes_ + absolute_->bytes() + special_->bytes() +
         chunk_size(buckets_.capacity() * sizeof(Node*));
}

const WatchTrie::Node& WatchTrie::root_of(std::string_view path) const noexcept {
  return path.starts_with('/') ? *absolute_ : *special_;
}

std::size_t WatchTrie::bucket(const Node& parent, std::string_view component) const noexcept {
  std::uint64_t h = seed_ ^ reinterpret_cast<std::uintptr_t>(&parent);
  const auto add = [&h](std::uint64_t word) {
    h = (h ^ word) * 0x9E3779B97F4A7C15U;
    h ^= h >> 32;
  };
  while (component.size() >= 8) {
    std::uint64_t word;
    std::memcpy(&word, component.data(), 8);
    add(word);
    component.remove_prefix(8);
  }
  std::uint64_t tail = component.size();
  for (const char c : component) tail = (tail << 8) | static_cast<unsigned char>(c);
  add(tail);
  return h & (buckets_.size() - 1);
}

WatchTrie::Node* WatchTrie::child(const Node& parent, std::string_view rest) const noexcept {
  const std::string_view component = first_component(rest);
  Node* node = buckets_[bucket(parent, component)];
  while (node != nullptr &&
         (node->parent != &parent || first_component(node->label) != component)) {
    node = node->next_hashed;
  }
  return node;
}

WatchTrie::Position WatchTrie::locate(std::string_view path) const noexcept {
  Position position{const_cast<Node*>(&root_of(path)), strip_root(path)};
  while (!position.rest.empty()) {
    Node* next = child(*position.node, position.rest);
    if (next == nullptr || !protocol::is_within(position.rest, next->label)) break;
    position = {next, strip_label(position.rest, next->label.size())};
  }
  return position;
}

void WatchTrie::hash_insert(Node& node) noexcept {
  Node*& head = buckets_[bucket(*node.parent, first_component(node.label))];
  node.next_hashed = head;
  head = &node;
}

void WatchTrie::hash_remove(Node& node) noexcept {
  Node** slot = &buckets_[bucket(*node.parent, first_component(node.label))];
  while (*slot != &node) slot = &(*slot)->next_hashed;
  *slot = node.next_hashed;
}

void WatchTrie::grow() {
  std::vector<Node*> old(buckets_.size() * 2);
  old.swap(buckets_);
  for (Node* node : old) {
    while (node != nullptr) {
      Node* next = node->next_hashed;
      hash_insert(*node);
      node = next;
    }
  }
}

void WatchTrie::link(Node& parent, Node& node) noexcept {
  node.parent = &parent;
  node.previous = nullptr;
  node.next = parent.first_child;
  if (node.next != nullptr) node.next->previous = &node;
  parent.first_child = &node;
  hash_insert(node);
}

void WatchTrie::unlink(Node& node) noexcept {
  hash_remove(node);
  (node.previous == nullptr ? node.parent->first_child : node.previous->next) = node.next;
  if (node.next != nullptr) node.next->previous = node.previous;
}

WatchTrie::Node* WatchTrie::create_node(std::string label) {
  auto node = std::make_unique<Node>();
  node->label = std::move(label);
  if (node_count_ >= buckets_.size()) grow();
  ++node_count_;
  bytes_ += node->bytes();
  return node.release();
}

void WatchTrie::destroy(Node* node) noexcept {
  const std::unique_ptr<Node> owner(node);
  --node_count_;
  bytes_ -= owner->bytes();
}

WatchTrie::Node* WatchTrie::split(Node& node, std::size_t label_bytes) {
  std::string suffix = node.label.substr(label_bytes + 1);
  Node* middle = create_node(node.label.substr(0, label_bytes));
  // Nothing below this point throws.
  Node& parent = *node.parent;
  unlink(node);
  bytes_ -= node.bytes();
  node.label.swap(suffix);
  bytes_ += node.bytes();
  middle->level = node.level - count_components(node.label);
  link(parent, *middle);
  link(*middle, node);
  return middle;
}

WatchTrie::Node* WatchTrie::insert_path(std::string_view path) {
  Position position = locate(path);
  if (position.rest.empty()) return position.node;
  Node* existing = child(*position.node, position.rest);
  if (existing != nullptr) {
    // The path ends or diverges partway along the edge to `existing`, so split that edge.
    const std::size_t common = common_prefix_size(existing->label, position.rest);
    position = {split(*existing, common), strip_label(position.rest, common)};
    if (position.rest.empty()) return position.node;
  }
  Node* node = nullptr;
  try {
    node = create_node(std::string(position.rest));
  } catch (...) {
    prune(position.node);
    throw;
  }
  node->level = position.node->level + count_components(position.rest);
  link(*position.node, *node);
  return node;
}

void WatchTrie::add(std::string_view path, std::optional<std::uint32_t> depth, Id id,
                    std::uint64_t owner) {
  Node* node = insert_path(path);
  const bool is_root = node->parent == nullptr;
  try {
    const std::size_t before = node->bytes();
    assert(!std::ranges::binary_search(node->entries(), std::pair(owner, id), {}, &Entry::key));
    node->insert({owner, id, depth ? std::min(*depth, kNoEntry - 1) : kNoDepth});
    if (!is_root) bytes_ += node->bytes() - before;
  } catch (...) {
    prune(node);
    throw;
  }
  ++size_;
}

bool WatchTrie::remove(std::string_view path, Id id, std::uint64_t owner) noexcept {
  const Position position = locate(path);
  if (!position.rest.empty()) return false;
  Node& node = *position.node;
  const auto entries = node.entries();
  const auto found = std::ranges::lower_bound(entries, std::pair(owner, id), {}, &Entry::key);
  if (found == entries.end() || found->key() != std::pair(owner, id)) return false;
  const std::size_t before = node.bytes();
  node.erase(found - entries.begin());
  if (node.parent != nullptr) bytes_ -= before - node.bytes();
  --size_;
  prune(&node);
  return true;
}

/// Removes `node` if it has no watches and is not a branching point, and then does the same for its
/// parent.
void WatchTrie::prune(Node* node) noexcept {
  for (int i = 0; i < 2; ++i) {
    if (node->parent == nullptr || !node->entries().empty()) return;
    Node* first_child = node->first_child;
    if (first_child != nullptr) {
      if (first_child->next == nullptr) merge_down(node);
      return;
    }
    Node* parent = node->parent;
    unlink(*node);
    destroy(node);
    node = parent;
  }
}

/// Merges `node` into its only child. Leaves both unchanged if memory allocation fails.
void WatchTrie::merge_down(Node* node) noexcept {
  Node& child = *node->first_child;
  std::string label;
  try {
    label.reserve(node->label.size() + 1 + child.label.size());
  } catch (const std::bad_alloc&) {
    return;
  }
  label.append(node->label).append("/").append(child.label);
  Node& parent = *node->parent;
  unlink(child);
  unlink(*node);
  destroy(node);
  bytes_ -= child.bytes();
  child.label.swap(label);
  bytes_ += child.bytes();
  link(parent, child);
}

void WatchTrie::match(std::string_view path, Visit visit, void* context) const {
  if (path.empty()) return;
  const bool special = !path.starts_with('/');
  const Node* node = &root_of(path);
  std::string_view rest = strip_root(path);
  const std::uint32_t level = count_components(rest);
  for (;;) {
    const std::uint32_t distance = level - node->level;
    node->for_each([&](const Entry& entry) {
      const bool has_depth = entry.depth != kNoDepth;
      bool hit = !has_depth || distance <= entry.depth;
      if (special)
        hit = distance == 0 ? level > 1 || !has_depth : has_depth && distance <= entry.depth;
      return !hit || visit(context, entry.id);
    });
    if (rest.empty()) return;
    const Node* next = child(*node, rest);
    if (next == nullptr || !protocol::is_within(rest, next->label)) return;
    rest = strip_label(rest, next->label.size());
    node = next;
  }
}

void WatchTrie::match_above(std::span<const std::string_view> paths, Visit visit,
                            void* context) const {
  if (paths.empty()) return;
  const auto visit_entry = [&](const Entry& entry) { return visit(context, entry.id); };
  const Node* node = absolute_;
  std::string_view node_path;  // empty for the root
  node->for_each(visit_entry);
  for (const std::string_view path : paths) {
    // Continue from the previous path, whose watches have been visited.
    for (; !protocol::is_within(path, node_path); node = node->parent)
      node_path.remove_suffix(node->label.size() + 1);
    for (std::string_view rest; !(rest = strip_label(path, node_path.size())).empty();) {
      const Node* next = child(*node, rest);
      if (next == nullptr || !protocol::is_within(rest, next->label)) break;
      node = next;
      node_path = path.substr(0, node_path.size() + 1 + node->label.size());
      node->for_each(visit_entry);
    }
  }
}

void WatchTrie::match_below(std::string_view path, Order order, VisitBelow visit, void* context,
                            VisitedSet* visited) const {
  if (path.empty()) return;
  const Position position = locate(path);
  std::string current_path(path == "/" ? std::string_view() : path);
  struct Step {
    const Node* node;
    std::string_view name;    ///< the last components of the node's path
    std::size_t prefix_size;  ///< the length of the path before `name`
    bool children_done;
  };
  std::vector<Step> steps;  // used as a stack
  const auto descend = [&](const Node& parent) {
    const std::size_t first = steps.size();
    for (const Node* node = parent.first_child; node != nullptr; node = node->next) {
      if (visited != nullptr && !visited->insert(node).second) continue;
      steps.push_back({node, node->label, current_path.size(), false});
    }
    // Siblings have distinct first components. Sort in reverse, because the stack pops from the
    // end.
    std::sort(steps.begin() + static_cast<std::ptrdiff_t>(first), steps.end(),
              [](const Step& a, const Step& b) {
                return first_component(a.node->label) > first_component(b.node->label);
              });
  };

  const Node* top = position.node;
  // If the path ends partway along an edge, the whole subtree of that edge is below it.
  if (!position.rest.empty()) {
    top = child(*position.node, position.rest);
    if (top == nullptr || !protocol::is_within(top->label, position.rest)) return;
  }
  if (visited != nullptr && !visited->insert(top).second) return;
  if (position.rest.empty()) {
    descend(*top);
  } else {
    steps.push_back({top, std::string_view(top->label).substr(position.rest.size() + 1),
                     current_path.size(), false});
  }
  while (!steps.empty()) {
    const Step step = steps.back();
    steps.pop_back();
    current_path.resize(step.prefix_size);
    current_path.append("/").append(step.name);
    const bool defer_visit =
        order == Order::kChildrenFirst && !step.children_done && step.node->first_child != nullptr;
    if (defer_visit) {
      steps.push_back({step.node, step.name, step.prefix_size, true});
    } else {
      step.node->for_each(
          [&](const Entry& entry) { return visit(context, entry.id, current_path); });
    }
    if (!step.children_done) descend(*step.node);
  }
}

}  // namespace vxs::daemon
