// Node accessors, child iteration, and the allocation and freeing of nodes.
#include <cassert>
#include <cstring>
#include <new>

#include "store/tree/child_order.hh"
#include "store/tree/child_set.hh"
#include "store/tree/tree.hh"
#include "store/tree/tree_impl.hh"

namespace vxs::store {

std::size_t Node::child_count() const noexcept { return child_set_count(children_); }

std::size_t Node::child_names_bytes() const noexcept {
  return children_ == nullptr ? 0 : children_->names_bytes;
}

const Node* Node::find_child(std::string_view name) const noexcept {
  if (children_ == nullptr) return nullptr;
  const ChildName key = ChildName::from_name(name);
  return key.size == name.size() ? child_find(children_, key) : nullptr;
}

bool Node::append_child_names(std::string& out, std::size_t offset, std::size_t limit) const {
  return child_names(children_, out, offset, limit);
}

NodeCursor::NodeCursor(const Node& parent) noexcept : set_(parent.children_) {
  if (set_ == nullptr) return;
  if (set_->kind == ChildSetKind::kLarge) {
    leaf_ = order_find(static_cast<const LargeSet*>(set_)->order, 0).leaf;
  }
  find_node();
}

void NodeCursor::next() noexcept {
  ++index_;
  if (set_->kind == ChildSetKind::kLarge) {
    const auto* leaf = static_cast<const OrderLeaf*>(leaf_);
    if (index_ == leaf->count) {
      const OrderPosition position = order_find(static_cast<const LargeSet*>(set_)->order,
                                                leaf->numbers[leaf->count - 1U] + 1);
      leaf_ = position.leaf;
      index_ = position.index;
    }
  }
  find_node();
}

void NodeCursor::find_node() noexcept {
  node_ = nullptr;
  if (set_->kind == ChildSetKind::kSmall) {
    if (index_ == set_->count) return;
    node_ = static_cast<SmallSet*>(const_cast<ChildSet*>(set_))->children()[index_];
  } else if (leaf_ != nullptr) {
    node_ =
        child_find(set_, ChildName::from_name(static_cast<const OrderLeaf*>(leaf_)->name(index_)));
  }
}

Node* TreeImpl::construct(const NodeContent& content, Allocator& allocator) {
  const std::size_t chunk = chunk_size(sizeof(Node) + content.name.size() + content.value.size());
  Node* node = new (allocator.allocate(chunk)) Node;
  ++allocator.stats().total_nodes;
  node->name_hash_ = content.name_hash;
  node->value_size_ = static_cast<std::uint32_t>(content.value.size());
  node->name_size_ = static_cast<std::uint16_t>(content.name.size());
  node->units_ = static_cast<std::uint16_t>(chunk / kUnit);
  node->generation_ = content.generation;
  char* text = reinterpret_cast<char*>(node) + sizeof(Node);
  // An empty view may have a null data pointer, which memcpy() does not allow.
  if (!content.name.empty()) std::memcpy(text, content.name.data(), content.name.size());
  if (!content.value.empty()) {
    std::memcpy(text + content.name.size(), content.value.data(), content.value.size());
  }
  return node;
}

Node* TreeImpl::make(NodeContent content, Allocator& allocator) {
  assert(content.name.size() <= kMaxNameBytes && content.value.size() <= kMaxValueBytes);
  Node* node = construct(content, allocator);
  node->perms_ = std::move(content.perms);
  return node;
}

Node* TreeImpl::clone(const Node& node, std::string_view value, Seq generation,
                      Allocator& allocator) {
  Node* copy = construct({.name = node.name(),
                          .name_hash = node.name_hash_,
                          .value = value,
                          .perms = {},
                          .generation = generation},
                         allocator);
  copy->perms_ = node.perms_;
  copy->children_ = node.children_;
  child_set_add_ref(copy->children_);
  return copy;
}

void TreeImpl::unshare(Node*& link, Allocator& allocator) {
  Node* shared = link;
  if (shared->references_ == 1) return;
  link = clone(*shared, shared->value(), shared->generation_, allocator);
  --shared->references_;
  allocator.remove_reachable(chunk(*shared));
}

void TreeImpl::set_value(Node*& link, std::string_view value, Seq generation,
                         Allocator& allocator) {
  Node& node = *link;
  if (node.references_ == 1) {
    const std::size_t needed = sizeof(Node) + node.name_size_ + value.size();
    const std::size_t current_chunk = chunk(node);
    // Update in place unless the value does not fit or would leave most of the block unused.
    if (needed <= usable_size(current_chunk) &&
        (current_chunk < 256 || 2 * chunk_size(needed) >= current_chunk)) {
      char* dest = reinterpret_cast<char*>(&node) + sizeof(Node) + node.name_size_;
      if (!value.empty()) std::memmove(dest, value.data(), value.size());
      node.value_size_ = static_cast<std::uint32_t>(value.size());
      node.generation_ = generation;
      return;
    }
  }
  Node* copy = clone(node, value, generation, allocator);
  allocator.remove_reachable(chunk(node));
  link = copy;
  Reaper(allocator.stats()).drop(&node);
}

void Reaper::drop(Node* node) noexcept {
  if (node == nullptr || --node->references_ != 0) return;
  static_assert(sizeof(Node*) <= sizeof node->generation_);
  node->generation_ = reinterpret_cast<std::uintptr_t>(dead_);
  dead_ = node;
}

void Reaper::run() noexcept {
  while (dead_ != nullptr) {
    Node* node = dead_;
    dead_ = reinterpret_cast<Node*>(static_cast<std::uintptr_t>(node->generation_));
    ChildSet* children = node->children_;
    const std::size_t chunk = TreeImpl::chunk(*node);
    TreeImpl::destroy(*node);
    --stats_.total_nodes;
    free(node, chunk);
    child_set_drop(children, *this);
  }
}

}  // namespace vxs::store
