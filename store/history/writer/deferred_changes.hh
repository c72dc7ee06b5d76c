// The changes of over-quota guests that the working tree does not have yet, and the commits that
// record them later (docs/reference/git-format.md, "Aggregate commits" and "Stale values").
//
// Invariants:
//
// 1. The store is the working tree plus the deferred changes, apart from omitted values. The
//    exception is a lost aggregate: an earlier writer ended with deferred changes, which only
//    recover() can supply.
// 2. A deferred change is committed or discarded before a later change to the same node or to a
//    descendant is applied. The caller ensures this with commit_overlapping().
// 3. Between records, the head's kStaleFile covers every deferred change, so readers can mark the
//    affected values.
// 4. The guests pay for all commits that this class writes, except that of recover().
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "store/base/result.hh"
#include "store/history/format/domain_file.hh"
#include "store/history/refs/branches.hh"
#include "store/history/writer/history_quota.hh"
#include "store/history/writer/pending_aggregate.hh"
#include "store/history/writer/working_tree.hh"
#include "store/state/record.hh"
#include "store/tree/tree.hh"

namespace vxs::store {

/// Has the errors of WorkingTree. Not thread-safe.
class DeferredChanges {
 public:
  /// The references must outlive this object.
  DeferredChanges(WorkingTree& tree, const Branches& branches, HistoryQuota& quota)
      : tree_(tree), branches_(branches), quota_(quota) {}

  /// Returns true if this writer has nothing to commit. An aggregate may still be lost.
  [[nodiscard]] bool empty() const noexcept { return aggregate_.empty(); }
  /// Returns true if the node is known to have this value in the store. REQUIRES: the working tree
  /// is loaded.
  [[nodiscard]] bool store_has_value(std::string_view path, std::string_view value);

  /// Defers the changes of a record. REQUIRES: the working tree is loaded.
  [[nodiscard]] Result<void> add(const CommitRecord& record, const Payer& payer);
  /// Prepares the working tree for a record that is not deferred: commits the changes that it
  /// builds on, and discards those that it removes. Returns true if the tree may still lack nodes
  /// that the record expects.
  [[nodiscard]] Result<bool> commit_overlapping(const CommitRecord& record, const Payer& payer);
  [[nodiscard]] bool is_due(std::int64_t time_us) { return aggregate_.is_due(time_us, quota_); }
  /// Commits all changes, if there are any. The wait for the next aggregate starts at `time_us`.
  [[nodiscard]] Result<void> commit_all(std::int64_t time_us);
  /// Forgets all changes, including the lost ones. Call it when the whole tree is replaced.
  void clear();

  [[nodiscard]] bool is_lost() const noexcept { return is_lost_; }
  void mark_as_lost() noexcept { is_lost_ = true; }
  /// Detects a lost aggregate from its stale paths. Call it whenever the head's tree is loaded.
  [[nodiscard]] Result<void> read_stale_file();
  /// See HistoryWriter::recover_aggregate().
  [[nodiscard]] Result<void> recover(const Tree& tree, Seq seq, std::int64_t time_us,
                                     std::span<const DomainSnapshot> domains);

 private:
  /// Returns true if deferring `change` would leave a device with an outdated state in the history.
  Result<bool> outdates_device_state(const Change& change, const Payer& payer);
  /// Lists the record's deferred changes in kStaleFile, with a commit if necessary.
  Result<void> mark_stale(const CommitRecord& record, DomId guest);
  Result<void> write_stale_file(WorkingTree::Draft& draft, const StalePaths& paths);
  /// Commits overlapping_, if it is not empty, because of a record that `payer` pays for.
  Result<void> commit_early(const Payer& payer, std::int64_t time_us);
  /// Commits and clears aggregate_ or overlapping_, and charges its guests. Returns the cost.
  Result<double> commit(PendingAggregate& aggregate, std::int64_t time_us);
  void append(WorkingTree::Draft& draft, const PendingAggregate& aggregate, const ObjectId& root);

  WorkingTree& tree_;
  const Branches& branches_;
  HistoryQuota& quota_;
  PendingAggregate aggregate_;
  // The part of aggregate_ that cannot wait because of the current record. Empty between records.
  PendingAggregate overlapping_;
  bool is_lost_ = false;
  std::string lost_stale_paths_;  // The lines of kStaleFile that belong to the lost aggregate.
};

}  // namespace vxs::store
