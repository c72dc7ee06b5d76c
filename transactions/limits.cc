#include "transactions/limits.hh"

#include <algorithm>

namespace vxs::transactions {
namespace {

using protocol::ErrorCode;
using store::Change;
using store::ChangeKind;

bool exceeds(std::uint64_t value, std::uint64_t limit) noexcept {
  return limit != 0 && value > limit;
}

/// Returns the size of the largest node that a run of changes writes (G3), or 0 if it writes none.
std::size_t largest_node_size(const store::Tree::Lookup& found, std::span<const Change> changes) {
  const Change& first = changes.front();
  if (found.node == nullptr && first.kind != ChangeKind::kCreate) return 0;
  switch (first.kind) {
    case ChangeKind::kRemove:
      return 0;
    case ChangeKind::kWrite:
      return node_size(found.node->perms()->visible_count(), first.value.size());
    case ChangeKind::kSetPerms:
      return node_size(first.perms->entries().size(), found.node->value().size());
    case ChangeKind::kCreate:
      break;
  }
  std::size_t largest = 0;
  for (const Change& change : changes)
    largest = std::max(largest, node_size(change.perms->visible_count(), change.value.size()));
  return largest;
}

bool node_too_large(Limits& limits, const Owner& self, const store::Tree::Lookup& found,
                    std::span<const Change> changes) {
  const std::size_t size = largest_node_size(found, changes);
  if (exceeds(size, limits.node_size())) {
    limits.record_exceeded(Resource::kNodeSize, self);
    return true;
  }
  limits.record_peak(Resource::kNodeSize, size);
  return false;
}

}  // namespace

bool exceeds_node_quota(const Limits& limits, const Caller& caller,
                        const NodeUsage& delta) noexcept {
  const std::int64_t added = delta.totals_for({caller.domid, caller.incarnation}).nodes;
  // A domain that was given nodes beyond its quota (G4) can still commit if it adds none.
  return added > 0 &&
         exceeds(limits.nodes_owned() + static_cast<std::uint64_t>(added), limits.nodes());
}

std::optional<ErrorCode> check_request_limits(Limits& limits, const Caller& caller,
                                              const store::Tree& tree,
                                              std::span<const Change> changes,
                                              const NodeUsage* pending) {
  if (changes.empty() || changes.front().path.front() != '/') return std::nullopt;
  const Owner self{caller.domid, caller.incarnation};
  const auto found = tree.lookup(changes.front().path);
  if (node_too_large(limits, self, found, changes)) return ErrorCode::kNospc;
  if (changes.front().kind == ChangeKind::kRemove) return std::nullopt;

  NodeUsage added;
  if (changes.front().kind == ChangeKind::kWrite && found.node != nullptr) {
    added.record_write({found.node->perms().get(), found.node->value().size()},
                       changes.front().value.size());
  } else {
    added.record_request(tree, changes);
  }
  if (changes.front().kind == ChangeKind::kCreate && limits.nodes() != 0) {
    std::int64_t owned =
        static_cast<std::int64_t>(limits.nodes_owned()) + added.totals_for(self).nodes;
    if (pending != nullptr) owned += pending->totals_for(self).nodes;
    if (owned > 0 && exceeds(static_cast<std::uint64_t>(owned), limits.nodes())) {
      limits.record_exceeded(Resource::kNodes, self);
      return ErrorCode::kNospc;
    }
  }
  if (pending != nullptr) return std::nullopt;
  for (const auto& [owner, usage] : added.by_owner()) {
    if (usage.bytes > 0 && !limits.has_memory(owner, static_cast<std::uint64_t>(usage.bytes))) {
      limits.record_exceeded(Resource::kMemory, owner);
      return ErrorCode::kNomem;
    }
  }
  return std::nullopt;
}

std::optional<ErrorCode> check_other_owners_memory(Limits& limits, const Caller& caller,
                                                   const NodeUsage& delta) {
  const Owner self{caller.domid, caller.incarnation};
  for (const auto& [owner, usage] : delta.by_owner()) {
    if (owner == self || usage.bytes <= 0) continue;
    if (limits.has_memory(owner, static_cast<std::uint64_t>(usage.bytes))) continue;
    limits.record_exceeded(Resource::kMemory, owner);
    return ErrorCode::kNomem;
  }
  return std::nullopt;
}

std::optional<ErrorCode> check_merge_limits(Limits& limits, const Caller& caller, store::Tree head,
                                            std::span<const Change> changes) {
  NodeUsage delta;
  Seq generation = 0;
  while (!changes.empty()) {
    const auto run = store::pop_run(changes);
    if (run.front().path.front() == '/' &&
        node_too_large(limits, {caller.domid, caller.incarnation}, head.lookup(run.front().path),
                       run)) {
      return ErrorCode::kNospc;
    }
    delta.record_request(head, run);
    // If the change cannot be applied, leave it to the commit to report the failure.
    if (!head.apply_run(run, generation + 1, 1)) return std::nullopt;
    generation += run.size();
  }
  if (!exceeds_node_quota(limits, caller, delta))
    return check_other_owners_memory(limits, caller, delta);
  limits.record_exceeded(Resource::kNodes, {caller.domid, caller.incarnation});
  return ErrorCode::kNospc;
}

}  // namespace vxs::transactions
