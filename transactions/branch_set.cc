#include "transactions/branch_set.hh"

#include <algorithm>

namespace vxs::transactions {

void BranchSet::add(Branch& branch, std::int64_t now_us) {
  Group& group = groups_[branch.base_seq()];
  if (group.branches.empty()) group.opened_us = now_us;
  group.branches.insert(&branch);
  ++size_;
}

void BranchSet::remove(Branch& branch) {
  if (rebasing_ == &branch) rebasing_ = nullptr;
  remove_from_group(branch, branch.base_seq());
}

void BranchSet::remove_from_group(Branch& branch, Seq base) {
  const auto found = groups_.find(base);
  if (found == groups_.end() || found->second.branches.erase(&branch) == 0) return;
  --size_;
  if (found->second.branches.empty()) groups_.erase(found);
}

std::size_t BranchSet::rebase(Branch& branch, const Head& head, std::size_t steps,
                              std::int64_t now_us) {
  const Seq base = branch.base_seq();
  steps = branch.rebase(head, steps);
  if (branch.base_seq() == base) return steps;
  remove_from_group(branch, base);
  add(branch, now_us);
  return steps;
}

bool BranchSet::needs_rebase(const Head& head, std::int64_t now_us) const {
  if (!has_base_before(head.seq())) return false;
  return groups_.size() > limits_.bases ||
         groups_.begin()->second.opened_us + limits_.age_us <= now_us || exceeds_memory_limit(head);
}

bool BranchSet::enforce(const Head& head, std::int64_t now_us,
                        const std::function<void(const Branch&)>& on_rebase) {
  std::size_t steps = limits_.steps;
  while (rebasing_ != nullptr || needs_rebase(head, now_us)) {
    if (steps == 0) return true;
    Branch& branch = rebasing_ != nullptr ? *rebasing_ : **groups_.begin()->second.branches.begin();
    if (on_rebase) on_rebase(branch);
    steps = rebase(branch, head, steps - 1, now_us);
    rebasing_ = branch.is_rebasing() ? &branch : nullptr;
  }
  return false;
}

}  // namespace vxs::transactions
