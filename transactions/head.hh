// The current version of the tree. Also tracks the authors of recent changes and the memory that
// snapshots retain.
#pragma once

#include <cstdint>
#include <memory>

#include "protocol/ids.hh"
#include "store/tree/tree.hh"
#include "transactions/node_usage.hh"
#include "transactions/recent_changes.hh"
#include "transactions/recent_names.hh"

namespace vxs::transactions {

/// Owns the current version of the tree. A const copy is a snapshot. Not thread-safe.
class Head {
 public:
  /// `tree` is the initial version and `seq` the sequence number of its last commit, or 0 if there
  /// is none. `stats` and `table` must outlive the Head.
  Head(store::TreeStats& stats, store::PermTable& table, store::Tree tree, Seq seq);

  [[nodiscard]] const store::Tree& tree() const noexcept { return tree_; }
  [[nodiscard]] store::PermTable& perm_table() const noexcept { return table_; }
  /// The sequence number of the latest commit record, which identifies this version of the tree.
  /// Other record types do not advance it.
  [[nodiscard]] Seq seq() const noexcept { return seq_; }

  /// Applies a commit's changes to produce version `seq`. The changes must have been evaluated
  /// against the current version. Returns false if a change cannot be applied, which is a bug in
  /// the caller; the runs (store::run_length()) before that change remain applied.
  [[nodiscard]] bool commit(std::span<const store::Change> changes, Seq seq, DomId author,
                            ConnectionId connection = 0, bool is_by_guest = false);

  /// Reports all future changes to `ledger`, which must outlive the Head. Existing nodes are not
  /// reported; count them with NodeLedger::add_tree(). Pass nullptr to stop reporting.
  void set_ledger(NodeLedger* ledger) noexcept { ledger_ = ledger; }

  /// Wraps an earlier version in a separate Head, for use as a rebase target.
  [[nodiscard]] Head at_version(store::Tree tree, Seq seq) const {
    Head version(stats_, table_, std::move(tree), seq);
    version.working_bytes_ = working_bytes_;
    version.recent_ = recent_;
    return version;
  }

  /// Changes are recorded for changes_since() and recent_names() only while a copy of the result
  /// exists. Every branch holds one.
  [[nodiscard]] std::shared_ptr<const void> track_changes() const noexcept { return recent_; }
  /// Returns the changes that led from version `seq` to this one, and their authors.
  [[nodiscard]] RecentChanges::Range changes_since(Seq seq) const {
    return {recent_->changes, seq, seq_};
  }
  [[nodiscard]] const RecentNames& recent_names() const noexcept { return recent_->names; }

  /// Returns the size in bytes of the nodes that only snapshots keep alive: the bases and working
  /// trees of branches, and any checkpoint in progress.
  [[nodiscard]] std::size_t snapshot_bytes() const noexcept;
  /// Like snapshot_bytes(), but without the branches' own changes, which no rebase can free.
  [[nodiscard]] std::size_t old_version_bytes() const noexcept {
    const std::size_t in_use = tree_.bytes() + *working_bytes_;
    return stats_.total_bytes > in_use ? stats_.total_bytes - in_use : 0;
  }

 private:
  friend class WorkingTree;

  struct Recent {
    RecentChanges changes;
    RecentNames names;

    void reset(Seq seq) noexcept {
      changes.reset(seq);
      names.reset(seq);
    }
  };

  store::TreeStats& stats_;
  store::PermTable& table_;
  store::Tree tree_;
  Seq seq_;
  std::shared_ptr<Recent> recent_ = std::make_shared<Recent>();
  /// The size of the private nodes of all WorkingTrees, on any version.
  std::shared_ptr<std::size_t> working_bytes_ = std::make_shared<std::size_t>(0);
  NodeLedger* ledger_ = nullptr;
};

}  // namespace vxs::transactions
