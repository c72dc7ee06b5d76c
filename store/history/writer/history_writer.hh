// The history writer, which converts journal records into commits in a bare Git repository. Stock
// git can read the repository at any time (docs/reference/git-format.md;
// docs/explanation/architecture.md, "History").
//
// HistoryWriter is not thread-safe. It is used only by the history thread and must be the only
// writer of the repository. Its implementation is split by topic across the history_*.cc files.
#pragma once

#include <algorithm>
#include <cstdint>
#include <limits>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>
#include <vector>

#include "store/base/result.hh"
#include "store/history/format/domain_file.hh"
#include "store/history/format/message_builder.hh"
#include "store/history/git/object_store.hh"
#include "store/history/git/repository_files.hh"
#include "store/history/index/indexer.hh"
#include "store/history/retention/pack_compactor.hh"
#include "store/history/writer/commit_window.hh"
#include "store/history/writer/conflict_ring.hh"
#include "store/history/writer/history_options.hh"
#include "store/history/writer/history_quota.hh"
#include "store/history/writer/pending_aggregate.hh"
#include "store/history/writer/pending_squash.hh"
#include "store/history/writer/shadow_tree.hh"
#include "store/history/writer/squash_policy.hh"
#include "store/history/writer/vm_names.hh"
#include "store/tree/tree.hh"

namespace vxs::store {

class EpochCopy;
class HistoryRewrite;
class RollupBranch;

class HistoryWriter {
 public:
  HistoryWriter(Env& env, const HistoryOptions& options);
  ~HistoryWriter();
  HistoryWriter(const HistoryWriter&) = delete;
  HistoryWriter& operator=(const HistoryWriter&) = delete;
  /// Opens the repository. Must be called exactly once, before any other method.
  [[nodiscard]] Result<void> open();

  /// Returns the sequence number of the newest published record, or 0 if the repository has no
  /// commits. This includes records covered by a gap commit, and conflict and start records after
  /// the head of `main`.
  [[nodiscard]] Seq durable_seq() const noexcept { return durable_seq_; }
  /// Adds a record to the open pack. It becomes visible after publish(). Records must arrive in
  /// order; a record that was already added is ignored, which allows replay after a crash.
  ///
  /// Without squashing, the same records always produce the same commit IDs. Squashing also depends
  /// on the lag, on when publish() was called and on when the writer was opened. Published commits
  /// never change.
  ///
  /// An error while a squashed commit is open is fatal: all later calls fail, and the caller must
  /// open a new writer.
  [[nodiscard]] Result<void> add(const Record& record);
  /// Replaces HistoryOptions::redact for the following records. Existing commits do not change.
  void redact(std::vector<std::string> globs);
  /// Redacts the values of the paths that match `glob` from both future and existing commits.
  /// Subsequent calls to publish() and maintain() rewrite the history incrementally, and a crash
  /// does not cancel the request. When the rewrite is complete, calls fail with the code
  /// kRewritten, and the caller must open a new writer, which installs the new history. Errors:
  /// kRejected (nothing has changed), kIo.
  [[nodiscard]] Result<void> redact_history(const std::string& glob);
  static constexpr int kRewritten = -1;  ///< A Error::code that is not an errno value.
  /// Returns true while a rewrite is pending. During that time, maintain() may be called between
  /// any two records.
  [[nodiscard]] bool is_redacting() const noexcept;
  /// Sets the current lag behind the journal. Records are squashed if it exceeds 0.5 s.
  void set_lag(std::int64_t lag_us) noexcept { lag_us_ = lag_us; }
  /// Returns the guests that exceeded their history quota since the last call. Each guest is
  /// reported only once.
  [[nodiscard]] std::vector<DomId> take_newly_over_quota() {
    return quota_.take_newly_over_quota();
  }
  /// The time to pass to flush_aggregate() before a clean shutdown, to force the commit.
  static constexpr std::int64_t kShutdownTime = std::numeric_limits<std::int64_t>::max();
  /// Writes the aggregate commit for over-quota guests if it is due at `time_us`. add() does this
  /// automatically, so call it only while no records arrive. Returns true if there is a new commit
  /// to publish.
  [[nodiscard]] Result<bool> flush_aggregate(std::int64_t time_us);
  /// Returns true if the previous writer crashed with an unwritten aggregate commit. Until
  /// recover_aggregate() is called, the tree lacks those changes and records are applied on a
  /// best-effort basis.
  [[nodiscard]] bool has_lost_aggregate() const noexcept { return has_lost_aggregate_; }
  /// Replaces the lost aggregate commit with a snapshot. `tree` and `domains` are the state after
  /// record `seq`. Must be called after adding all records up to `seq` and before adding any later
  /// one.
  [[nodiscard]] Result<void> recover_aggregate(const Tree& tree, Seq seq, std::int64_t time_us,
                                               std::span<const DomainSnapshot> domains = {});
  /// Returns true if the open pack has reached its commit or size limit and should be published.
  [[nodiscard]] bool pack_is_full() const noexcept;
  /// Makes all added records visible. Writes and syncs the pack and its index, renames both into
  /// place, syncs the directory and then updates the refs. Does nothing if there is nothing to
  /// publish. A failed call may be retried, but if the pack exceeds HistoryOptions::pack_bytes, a
  /// new writer is required.
  [[nodiscard]] Result<void> publish();
  /// Writes a commit that contains the full tree, either after a gap (records `gap_from` to
  /// `gap_to` are missing because of `reason`) or as the root commit of a new repository. `domains`
  /// lists the domains that are introduced and not yet released.
  [[nodiscard]] Result<void> add_snapshot(const Tree& tree, Seq seq, std::int64_t time_us,
                                          Seq gap_from, Seq gap_to, std::uint64_t changes,
                                          std::string_view reason,
                                          std::span<const DomainSnapshot> domains = {});
  /// Adds `start`, a record at which the state was reset, as a commit with the empty tree and the
  /// reason for the reset. Any records from `from` up to but excluding `start` are reported as
  /// missing. Later records apply to the empty tree.
  [[nodiscard]] Result<void> add_reset(const StartRecord& start, Seq from);
  /// Preserves a published commit and the ten minutes before it. Before their epoch expires, these
  /// commits are copied, as far as the space allotted to pins allows. Errors: kRejected
  /// (nothing has changed), kIo, kDamaged.
  [[nodiscard]] Result<void> pin(const std::string& name, const ObjectId& commit);
  [[nodiscard]] Result<void> unpin(const std::string& name);
  /// Runs one bounded step of background work: redaction, size enforcement, indexing or compaction.
  /// Returns false if there is nothing to do.
  [[nodiscard]] Result<bool> maintain();
  /// Removes the socket path from the repository, so that readers stop asking the daemon to
  /// publish. Call it at shutdown, after everything has been published.
  void remove_socket_file();
  /// Frees buffers and caches while the writer is idle. They are reallocated on demand.
  void release_memory() noexcept;
  [[nodiscard]] HistoryStats stats() const;

 private:
  struct Head {
    ObjectId commit;  // Null if `main` has no commits yet.
    ObjectId tree;
    Seq seq = 0;
    std::int64_t time = 0;  // Committer time, in seconds.
  };
  /// A transaction's branch commit (T in docs/reference/git-format.md) and the base that it was
  /// written on.
  struct Branch {
    ObjectId commit;
    CommitWindow::Match base;
  };

  void write_socket_file();
  [[nodiscard]] bool is_stopping() const noexcept {
    return options_.stopping != nullptr && options_.stopping->load(std::memory_order_relaxed);
  }
  Result<void> read_head();
  /// Makes commit `id` the writer's head and returns its boot ID.
  Result<std::string> load_head(const ObjectId& id);
  Result<void> save_last_seq();
  /// Saves the first error of a non-essential operation for maintain() to report.
  template <typename T>
  void defer_error(const Result<T>& result) {
    if (!result && !deferred_error_) deferred_error_ = result.error();
  }
  // Size limit (history_size.cc and history_truncate.cc).
  Result<void> open_rollups();
  void queue_for_rollup(const ObjectId& commit);
  /// Commits per step. Bounded, because new records and shutdown wait for the step to finish.
  static constexpr std::size_t kCommitsPerStep = 4000;
  Result<void> update_rollups(std::size_t max_commits);
  /// Runs one step of rollup and size limit work. Returns true if there was work, in which case
  /// more may remain.
  Result<bool> run_retention_step();
  /// Does nothing while `main` has unpublished commits.
  Result<void> enforce_size_limit();
  /// Ends the current epoch if record `seq` belongs to the next one.
  Result<void> end_epoch_before(Seq seq);
  Result<void> end_epoch();
  Result<void> start_epoch(Seq epoch);
  Result<void> expire_epochs();
  // An epoch can be oversized after the size limit was set or lowered. It is truncated by copying
  // its newest commits and deleting the original.
  Result<void> finish_truncation();
  Result<void> start_truncation(Seq epoch, double fraction);
  /// Deletes the whole epoch if damage prevents it from being truncated.
  Result<void> abandon_truncation(const Error& error);
  /// Runs one step of the current copy, which is for either a truncated epoch or a pin.
  Result<void> run_copy_step();
  // Redaction of existing commits (history_redact.cc).
  Result<void> read_rules();
  Result<void> write_rules();
  Result<void> run_redaction_step();
  // Pins (history_pins.cc).
  /// Queues a pin for a domain's crash. publish() creates the pin.
  void pin_crash(DomId domid, Seq seq);
  Result<void> publish_crash_pins();
  Result<void> remove_pin(const std::string& name);
  /// Starts copying the next pin that depends on this epoch and has not been copied yet, if any.
  Result<void> start_pin_copy(Seq epoch);
  /// Removes a pin whose commits are damaged, so that it cannot keep the epoch from expiring.
  Result<void> abandon_pin(const Error& error);
  Result<void> finish_pin_copy(const ObjectId& end);
  [[nodiscard]] std::uint64_t pinned_bytes(bool include_crash_pins) const;
  /// Deletes the pack groups of incomplete pin copies.
  Result<void> drop_incomplete_pin_copies();
  Result<void> remove_conflicts(Seq up_to);
  Result<void> drop_epoch(Seq epoch);
  Result<void> drop_unused_rollups();
  /// Loads the head's tree into the shadow tree, unless the shadow tree is already up to date.
  Result<void> prepare_shadow();
  Result<void> add_commit(const CommitRecord& record);
  Result<void> add_to_squash(const CommitRecord& record, const MessageParts& parts,
                             unsigned max_records, bool best_effort);
  Result<void> flush_squash();
  /// Charges the bytes written since the last call to `domains`, which has one entry per record.
  /// The history quota is charged in proportion to `costs`.
  void charge(std::span<const DomId> domains, std::span<const std::uint64_t> costs);
  void charge(DomId domid);
  // Over-quota guests (history_over_quota.cc).
  Result<void> load_quota_state();
  Result<void> save_quota_state();
  Result<void> add_to_aggregate(const CommitRecord& record);
  /// Commits `aggregate`, which holds either all pending changes or a subset of them.
  Result<void> write_aggregate(PendingAggregate& aggregate, std::int64_t time_us);
  void commit_aggregate(const PendingAggregate& aggregate, const ObjectId& tree);
  [[nodiscard]] std::string format_omitted_value(std::string_view path, std::string_view value);
  /// Writes the full tree to the open pack and makes it the shadow tree. Returns the root tree's
  /// ID.
  Result<ObjectId> import_tree(const Tree& tree, Seq seq, std::span<const DomainSnapshot> domains);
  Result<void> add_conflict(const ConflictRecord& record);
  Result<void> add_start(const StartRecord& record);
  /// Updates the domain's file and writes a commit if the record is a domain event.
  Result<void> add_state(const StateRecord& record);
  /// Sets the boot ID for the following commits. Records from another boot keep the host name of
  /// the newest commit, so that a host that takes over an HA store produces the same commits as the
  /// previous leader.
  void set_boot_id(std::string_view id);
  Result<void> add_record(const Record& record);
  /// Splits each directory that has grown too large into buckets, with one commit per directory.
  Result<void> add_splits(Seq seq, std::int64_t time_us);
  /// Appends a commit with the given message to `main`, with the daemon as its author.
  void add_daemon_commit(const ObjectId& tree, Seq seq, std::int64_t time_us,
                         const std::string& message);
  Result<Branch> write_branch(const CommitWindow::Match& base, std::span<const Change> changes,
                              MessageParts parts);
  ObjectId write_commit(const ObjectId& tree, std::span<const ObjectId> parents,
                        std::string_view author, std::int64_t time_us, std::string_view message);
  void advance_head(const ObjectId& commit, const ObjectId& tree, Seq seq, std::int64_t time_us,
                    Seq first_seq = 0);
  /// Applies the changes to `tree` and returns them formatted for the commit message.
  Result<std::vector<FormattedChange>> apply_all(ShadowTree& tree, std::span<const Change> changes,
                                                 Seq seq, bool best_effort, bool with_values);
  Result<std::string> format_stored_value(std::string_view path, const StoredValue& value);
  void cache_formatted_value(const StoredValue& stored, std::string_view value);
  std::string format_author(const MessageParts& parts) const;
  Result<void> load_conflicts();
  Result<void> publish_conflicts();

  /// A redaction rule added by redact_history(). It is pending until the existing commits have been
  /// rewritten.
  struct Rule {
    std::string glob;
    bool pending = false;
  };

  HistoryOptions options_;
  Redaction redaction_;
  std::vector<Rule> rules_;
  std::string redact_error_;  // Why the rewrite is halted until the next writer is opened.
  RepositoryFiles files_;
  std::string host_;
  std::string boot_id_;
  std::string last_seq_line_;  ///< The line for `main`'s head in the `last-seq` file.
  std::unique_ptr<ObjectStore> objects_;
  std::unique_ptr<ShadowTree> shadow_;
  std::unique_ptr<VmNames> vm_names_;
  const std::function<std::string(DomId)> lookup_vm_name_ = [this](DomId id) {
    return vm_names_->lookup(id);
  };
  std::unique_ptr<CommitWindow> window_;
  std::unique_ptr<PackCompactor> compactor_;
  std::unique_ptr<Indexer> indexer_;
  std::unique_ptr<RollupBranch> minute_rollup_;
  // Copies either copying_pin_ or the newest part of truncating_epoch_.
  std::unique_ptr<EpochCopy> copy_;
  std::unique_ptr<HistoryRewrite> rewrite_;
  std::string copying_pin_;  // Empty if no pin is being copied.
  Seq truncating_epoch_ = 0;
  std::vector<std::pair<std::string, ObjectId>>
      pending_crash_pins_;  // Pins for publish() to create.
  ConflictRing conflicts_;
  SquashPolicy squash_policy_;
  PendingSquash squash_;
  HistoryQuota quota_;
  PendingAggregate aggregate_;
  PendingAggregate
      partial_aggregate_;  // The part of aggregate_ that the current record depends on.
  bool has_lost_aggregate_ = false;
  std::string saved_quota_state_;  // Contents of the `over-quota` file.
  // Size of the open pack before the current record or the open squashed commit. Later bytes have
  // not been charged to a domain yet.
  std::uint64_t charged_pack_bytes_ = 0;
  std::int64_t lag_us_ = 0;
  std::optional<Error> fatal_error_;  // A fatal error; only a new writer can continue.
  Head head_;
  Seq last_added_seq_ = 0;
  Seq durable_seq_ = 0;
  std::uint64_t open_pack_commits_ = 0;
  std::int64_t open_pack_start_time_ = 0;  // Time of the first commit in the open pack, in seconds.
  bool shadow_ready_ = false;
  bool has_unpublished_commits_ = false;
  bool conflicts_loaded_ = false;
  bool conflicts_changed_ = false;
  std::unordered_map<ObjectId, std::string, ObjectIdHash> formatted_values_;
  std::string scratch_;
  std::optional<Error> deferred_error_;  // Reported by the next maintain().
  HistoryStats stats_;
};

/// Opens or creates the repository, and removes stale locks and temporary files left by a previous
/// writer. Fails with kDamaged if the head of `main` cannot be read.
[[nodiscard]] Result<std::unique_ptr<HistoryWriter>> open_history_writer(
    Env& env, const HistoryOptions& options);

}  // namespace vxs::store
