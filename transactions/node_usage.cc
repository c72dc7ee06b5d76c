#include "transactions/node_usage.hh"

namespace vxs::transactions {
namespace {

std::int64_t charged_bytes(std::string_view path, const store::Node& node) noexcept {
  return static_cast<std::int64_t>(node_size(node) + path.size());
}

bool is_special(std::string_view path) noexcept { return path.empty() || path.front() != '/'; }

}  // namespace

Owner owner_of(const store::PermSet& perms) noexcept {
  const auto& first = perms.entries().front();
  return {first.domid, first.incarnation};
}

std::size_t node_size(const store::Node& node) noexcept {
  return node_size(node.perms()->entries().size(), node.value().size());
}

void NodeLedger::record_creation(const store::Change& change) {
  adjust(owner_of(*change.perms), 1,
         static_cast<std::int64_t>(node_size(change.perms->entries().size(), change.value.size()) +
                                   change.path.size()));
}

void NodeLedger::record_removal(const store::Tree& before, std::string_view path) {
  before.walk_from(path, [this](std::string_view node_path, const store::Node& node) {
    adjust(owner_of(*node.perms()), -1, -charged_bytes(node_path, node));
    return true;
  });
}

void NodeLedger::record_change(const store::Tree& before, const store::Change& change) {
  if (is_special(change.path)) return;
  switch (change.kind) {
    case store::ChangeKind::kCreate: {
      const auto found = before.lookup(change.path);
      const std::size_t slash = change.path.rfind('/');
      if (found.node != nullptr || found.ancestor_length != (slash == 0 ? 1 : slash)) return;
      record_creation(change);
      return;
    }
    case store::ChangeKind::kWrite: {
      const store::Node* node = before.find(change.path);
      if (node != nullptr)
        record_write({node->perms().get(), node->value().size()}, change.value.size());
      return;
    }
    case store::ChangeKind::kRemove: {
      if (change.path.size() == 1 || before.find(change.path) == nullptr) return;
      record_removal(before, change.path);
      return;
    }
    case store::ChangeKind::kSetPerms: {
      const store::Node* node = before.find(change.path);
      if (node == nullptr) return;
      const std::int64_t bytes_without_perms =
          charged_bytes(change.path, *node) -
          static_cast<std::int64_t>(8 * node->perms()->entries().size());
      adjust(owner_of(*node->perms()), -1, -charged_bytes(change.path, *node));
      adjust(owner_of(*change.perms), 1,
             bytes_without_perms + static_cast<std::int64_t>(8 * change.perms->entries().size()));
      return;
    }
  }
}

void NodeLedger::record_request(const store::Tree& before, std::span<const store::Change> changes) {
  if (changes.empty()) return;
  record_change(before, changes.front());
  // A request with several changes creates a chain of nodes, each the parent of the next (B2).
  for (const store::Change& change : changes.subspan(1)) record_creation(change);
}

void NodeLedger::record_write(const store::Tree::Overwritten& old, std::size_t value_size) {
  if (value_size == old.value_size) return;
  adjust(owner_of(*old.perms), 0,
         static_cast<std::int64_t>(value_size) - static_cast<std::int64_t>(old.value_size));
}

void NodeLedger::add_tree(const store::Tree& tree) {
  // Neighbouring nodes usually have the same owner, so report them together.
  Owner owner = owner_of(*tree.root().perms());
  NodeUsage::Totals totals;
  tree.walk_nodes([&](const store::Node& node, std::size_t, std::size_t path_size) {
    if (const Owner next = owner_of(*node.perms()); next != owner) {
      adjust(owner, totals.nodes, totals.bytes);
      owner = next;
      totals = {};
    }
    ++totals.nodes;
    totals.bytes += static_cast<std::int64_t>(node_size(node) + path_size);
    return true;
  });
  adjust(owner, totals.nodes, totals.bytes);
}

NodeUsage::Totals NodeUsage::totals_for(const Owner& owner) const {
  const auto found = by_owner_.find(owner);
  return found == by_owner_.end() ? Totals{} : found->second;
}

void NodeUsage::adjust(const Owner& owner, std::int64_t nodes, std::int64_t bytes) {
  const auto [it, inserted] = by_owner_.try_emplace(owner);
  it->second.nodes += nodes;
  it->second.bytes += bytes;
  if (it->second == Totals{}) by_owner_.erase(it);
}

}  // namespace vxs::transactions
