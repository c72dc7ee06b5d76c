#include "transactions/working_tree.hh"

namespace vxs::transactions {

void WorkingTree::note_permission_read(const store::Node* node, const Caller& caller) {
  if (node == nullptr || (rights_of(caller, *node->perms()) & kRightRead) == 0) return;
  if (const std::size_t count = node->perms()->visible_count(); count > 1)
    permission_reads_.push_back({position_, node->perms(), count});
}

std::optional<std::size_t> WorkingTree::outdated_permission_read() const {
  for (const PermissionRead& read : permission_reads_) {
    if (read.perms->visible_count() != read.visible_count) return read.position;
  }
  return std::nullopt;
}

std::size_t WorkingTree::staged_change_bytes() const noexcept {
  constexpr std::size_t kIndexEntryBytes = 64;  // in the deduplicator or the usage delta
  std::size_t total = 0;
  for (const store::Change& change : staged()) {
    total += sizeof change + kIndexEntryBytes + change.path.size();
    if (change.perms) total += change.perms->entries().size_bytes();
  }
  return total;
}

std::size_t WorkingTree::estimate_growth() const noexcept {
  // The largest node, and the index blocks that lead to one of its children.
  constexpr std::size_t kMaxLevelBytes = 16 * 1024;
  const std::size_t max_levels = staged().back().path.size() / 2 + 1;
  return staged_change_bytes() + max_levels * kMaxLevelBytes;
}

std::size_t WorkingTree::measure_growth() const {
  const std::size_t before = base_.stats_.total_bytes;
  store::Tree trial = tree_;
  (void)trial.apply_run(staged(), base_.seq() + 1);
  return staged_change_bytes() + base_.stats_.total_bytes - before;
}

void WorkingTree::apply() {
  ++position_;
  const auto run = staged();
  if (run.empty()) return;
  change_bytes_ += staged_change_bytes();
  if (has_quotas_) usage_delta_.record_request(tree_, run);
  const std::size_t before = base_.stats_.total_bytes;
  (void)tree_.apply_run(run, base_.seq() + generations_used_ + 1, 1);
  // The base keeps every shared node alive, so the difference consists of private nodes. It wraps
  // around if the request freed some.
  const std::size_t growth = base_.stats_.total_bytes - before;
  node_bytes_ += growth;
  *base_.working_bytes_ += growth;
  generations_used_ += run.size();
  if (has_quotas_) deduplicator_.add(changes_, applied_);
  applied_ = changes_.size();
}

void WorkingTree::skip() {
  ++position_;
  changes_.resize(applied_);
  // A request that was not applied is not charged, so it must not leave a large buffer behind.
  if (changes_.capacity() > 4 * applied_ + 4) changes_.shrink_to_fit();
}

}  // namespace vxs::transactions
