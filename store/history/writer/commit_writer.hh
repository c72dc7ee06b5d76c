// Converts records into commits in the open pack. Start reading at add() and decide().
//
// This class decides how each record is recorded. WorkingTree builds the commits, DeferredChanges
// holds the changes of over-quota guests, and HistoryQuota and SquashPolicy keep the guests'
// accounts. To add a kind of commit, get a draft from WorkingTree::begin(), change the tree, flush
// and append. If a guest can cause the commit, charge the draft to it.
//
// Invariants, in addition to those in working_tree.hh and deferred_changes.hh:
//
// 1. Records are added in order. After add(), a record's changes are in the head's tree, in the
//    open squashed commit or deferred, unless they change nothing.
// 2. The decisions depend on the records, their timestamps, the reported lag and the size of the
//    commits, and never on a clock. A change to a charge therefore changes later commit IDs.
// 3. An error that loses the changes of an earlier record sets fatal_error().
#pragma once

#include <cstdint>
#include <functional>
#include <limits>
#include <map>
#include <optional>
#include <span>
#include <string_view>
#include <vector>

#include "store/base/result.hh"
#include "store/history/format/domain_file.hh"
#include "store/history/format/redaction.hh"
#include "store/history/git/object_store.hh"
#include "store/history/git/repository_files.hh"
#include "store/history/refs/branches.hh"
#include "store/history/writer/deferred_changes.hh"
#include "store/history/writer/history_options.hh"
#include "store/history/writer/history_quota.hh"
#include "store/history/writer/quota_file.hh"
#include "store/history/writer/squash_policy.hh"
#include "store/history/writer/watch_log_writer.hh"
#include "store/history/writer/watch_recorder.hh"
#include "store/history/writer/working_tree.hh"
#include "store/state/loss_cause.hh"
#include "store/state/record.hh"
#include "store/state/refusal_limiter.hh"
#include "store/tree/tree.hh"

namespace vxs::store {

/// Publishes nothing; that is the task of HistoryWriter, which also documents the methods that
/// have the same name in both classes. Not thread-safe.
class CommitWriter {
 public:
  static constexpr std::int64_t kShutdownTime = std::numeric_limits<std::int64_t>::max();

  /// The references, apart from `options`, must outlive this object.
  CommitWriter(RepositoryFiles& files, ObjectStore& objects, Branches& branches,
               const Redaction& redaction, const HistoryOptions& options);
  CommitWriter(const CommitWriter&) = delete;
  CommitWriter& operator=(const CommitWriter&) = delete;

  /// Restores the over-quota guests. REQUIRES: `branches` is open. Error: kIo.
  [[nodiscard]] Result<void> open();
  /// Set if an error has lost changes that were already accepted. No more records may be added.
  [[nodiscard]] const std::optional<Error>& fatal_error() const noexcept {
    return tree_.fatal_error();
  }

  /// REQUIRES: the record is newer than Branches::last_seq().
  [[nodiscard]] Result<void> add(const Record& record);
  [[nodiscard]] Result<void> add_snapshot(const Tree& tree, Seq seq, std::int64_t time_us,
                                          Seq gap_from, Seq gap_to, std::uint64_t changes,
                                          std::string_view reason,
                                          std::span<const DomainSnapshot> domains = {},
                                          WatchSnapshot watches = {});
  [[nodiscard]] Result<void> add_gap(Seq seq, std::int64_t time_us, std::string_view reason);
  [[nodiscard]] Result<void> add_reset(const StartRecord& start, Seq from, LossCause cause);
  /// Adds a commit at which an epoch can start without keeping the last change in its message.
  /// REQUIRES: `main` has a commit.
  [[nodiscard]] Result<void> add_epoch_marker(std::int64_t time_us);
  /// Applies the redaction rules to the values in the head's tree. REQUIRES: `main` has a commit.
  [[nodiscard]] Result<void> redact_tree(std::int64_t time_us);

  void set_lag(std::int64_t lag_us) noexcept { lag_us_ = lag_us; }
  /// Writes the open squashed commit, if there is one. Call it before publishing.
  [[nodiscard]] Result<void> flush_squash() { return tree_.close_squash(); }

  [[nodiscard]] std::vector<DomId> take_newly_over_quota() {
    return quota_.take_newly_over_quota();
  }
  [[nodiscard]] Result<bool> flush_aggregate(std::int64_t time_us);
  [[nodiscard]] bool has_lost_aggregate() const noexcept { return deferred_.is_lost(); }
  /// Returns true if the head's tree lacks changes of over-quota guests.
  [[nodiscard]] bool has_pending_aggregate() const noexcept {
    return deferred_.is_lost() || !deferred_.empty();
  }
  [[nodiscard]] Result<void> recover_aggregate(const Tree& tree, Seq seq, std::int64_t time_us,
                                               std::span<const DomainSnapshot> domains = {}) {
    return deferred_.recover(tree, seq, time_us, domains);
  }
  /// Saves the over-quota guests and has_pending_aggregate() for the next writer. Error: kIo.
  [[nodiscard]] Result<void> save_quota_state();
  [[nodiscard]] WatchLogWriter& watch_log() noexcept { return tree_.watch_log(); }

  void trim_cache() { tree_.trim_cache(); }
  void release_memory() noexcept { tree_.release_memory(); }
  /// Returns statistics in which only the fields about records, guests and the cache are set.
  [[nodiscard]] HistoryStats stats() const;

 private:
  enum class Treatment : std::uint8_t { kSkip, kDefer, kDeferInPart, kSquash, kOwnCommit };
  struct Decision {
    Treatment treatment = Treatment::kSkip;
    Payer payer{};
    bool best_effort = false;  ///< For kSquash and kOwnCommit; see WorkingTree::Edit.
    unsigned max_records = 1;  ///< For kSquash: the limit of the squashed commit.
  };

  Result<void> add_record(const Record& record);

  // Changes to the tree.
  Result<void> add_commit(const CommitRecord& record);
  /// Call it once for each record, because it updates the payer's accounts.
  Result<Decision> decide(const CommitRecord& record);
  /// Returns true if the record is a guest's write that changes nothing.
  [[nodiscard]] bool is_redundant(const CommitRecord& record) const;
  [[nodiscard]] WorkingTree::Edit make_edit(const CommitRecord& record,
                                            const Decision& decision) const;
  Result<void> add_own_commit(const CommitRecord& record, const Decision& decision);
  Result<void> add_over_quota_cleanup(const CommitRecord& record, const Payer& payer);

  // Failed transactions.
  Result<void> add_attempt(const AttemptRecord& record);
  /// Marks a guest's failed transaction as omitted, at the guest's expense.
  Result<void> omit_attempt(const AttemptRecord& record, std::string_view reason);

  // Changes to the state outside the tree.
  Result<void> add_start(const StartRecord& record);
  Result<void> add_state(const StateRecord& record);
  /// Updates the domain's file, with a commit if it has changed.
  Result<void> add_domain_event(const StateRecord& record, DomId domid);
  /// Adds the record to the watch log, and writes a marker if too many events are pending.
  Result<void> add_to_watch_log(const StateRecord& record);
  /// Writes a domain event that leaves the tree unchanged. It counts towards the guest's history
  /// quota. While the guest is over that quota, it is omitted unless the reserve covers it.
  Result<void> add_refusal(const StateRecord& record, const RequestRefused& refused);
  Result<void> write_refusal(const StateRecord& record, const RequestRefused& refused,
                             const Payer& payer);

  /// Adds a gap to the record of missing periods.
  Result<void> record_gap(LossCause cause, Seq first, Seq last, std::int64_t end_us);
  [[nodiscard]] bool has_head() const noexcept { return !branches_.head().commit.is_null(); }

  RepositoryFiles& files_;
  ObjectStore& objects_;
  Branches& branches_;
  const Redaction& redaction_;
  const bool records_watches_;

  SquashPolicy squash_policy_;
  std::int64_t lag_us_ = 0;
  HistoryQuota quota_;
  QuotaFile quota_file_;
  std::map<DomId, OmittedRefusals> omitted_refusals_;  // Of over-quota guests.

  const HasValue store_has_value_ = std::bind_front(&DeferredChanges::store_has_value, &deferred_);
  WorkingTree tree_;
  DeferredChanges deferred_;
  WatchRecorder watches_;
  std::uint64_t conflicts_ = 0;
};

}  // namespace vxs::store
