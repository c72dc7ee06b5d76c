#include "transactions/head.hh"

#include <optional>

namespace vxs::transactions {

Head::Head(store::TreeStats& stats, store::PermTable& table, store::Tree tree, Seq seq)
    : stats_(stats), table_(table), tree_(std::move(tree)), seq_(seq) {
  recent_->reset(seq);
}

bool Head::commit(std::span<const store::Change> changes, Seq seq, DomId author,
                  ConnectionId connection, bool is_by_guest) {
  const CommitSource source{.seq = seq, .connection = connection, .domid = author};
  std::optional<store::Tree> before;
  if (recent_.use_count() == 1) {
    recent_->reset(seq);
  } else if (!changes.empty() && store::run_length(changes) == changes.size() &&
             (is_by_guest || !RecentNames::writes_name(changes.back()))) {
    // A snapshot would prevent an update in place.
    recent_->changes.add_run(tree_, changes, source);
  } else {
    before = tree_;
  }
  for (auto rest = changes; !rest.empty();) {
    const auto run = store::pop_run(rest);
    if (const store::Change& change = run.front(); change.kind == store::ChangeKind::kWrite) {
      const auto old = tree_.write(change.path, change.value, seq);
      if (!old) return false;
      if (ledger_ != nullptr) ledger_->record_write(*old, change.value.size());
    } else {
      if (ledger_ != nullptr) ledger_->record_request(tree_, run);
      if (!tree_.apply_run(run, seq)) return false;
    }
  }
  if (before) {
    recent_->changes.add_commit(*before, tree_, changes, source);
    if (!is_by_guest) recent_->names.add_commit(*before, tree_, changes, seq, author);
  }
  seq_ = seq;
  return true;
}

std::size_t Head::snapshot_bytes() const noexcept {
  const std::size_t reachable = tree_.bytes();
  return stats_.total_bytes > reachable ? stats_.total_bytes - reachable : 0;
}

}  // namespace vxs::transactions
