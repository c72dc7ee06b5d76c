#include "store/tree/node.hh"

#include "store/tree/child_name.hh"
#include "store/tree/child_order.hh"
#include "store/tree/child_set.hh"

namespace vxs::store {

std::size_t Node::child_count() const noexcept { return child_set_count(children()); }

std::size_t Node::child_names_bytes() const noexcept {
  return children() == nullptr ? 0 : children()->names_bytes;
}

const Node* Node::find_child(std::string_view name) const noexcept {
  if (children() == nullptr) return nullptr;
  const ChildName key = ChildName::from_name(name);
  return key.size == name.size() ? from_block(child_find(children(), key)) : nullptr;
}

bool Node::append_child_names(std::string& out, std::size_t offset, std::size_t limit) const {
  return child_names(children(), out, offset, limit);
}

NodeCursor::NodeCursor(const Node& parent) noexcept : set_(parent.children()) {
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
    node_ =
        Node::from_block(static_cast<SmallSet*>(const_cast<ChildSet*>(set_))->children()[index_]);
  } else if (leaf_ != nullptr) {
    const std::string_view name = static_cast<const OrderLeaf*>(leaf_)->name(index_);
    node_ = Node::from_block(child_find(set_, ChildName::from_name(name)));
  }
}

}  // namespace vxs::store
