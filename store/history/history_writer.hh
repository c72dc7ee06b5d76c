// The history writer, which converts journal records into commits in a bare Git repository. Stock
// git can read the repository at any time (docs/git-layout.md; docs/architecture.md, "History").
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

#include "store/history/commit_message.hh"
#include "store/history/commit_window.hh"
#include "store/history/conflict_ring.hh"
#include "store/history/domain_life.hh"
#include "store/history/fold_rate.hh"
#include "store/history/guest_share.hh"
#include "store/history/index_keeper.hh"
#include "store/history/object_store.hh"
#include "store/history/open_fold.hh"
#include "store/history/pack_keeper.hh"
#include "store/history/repository_files.hh"
#include "store/history/shadow_tree.hh"
#include "store/history/summary.hh"
#include "store/history/vm_names.hh"
#include "store/tree.hh"

namespace vxs::store {

class EpochCopy;
class HistoryRewrite;
class MinuteLine;

class HistoryWriter {
 public:
  HistoryWriter(Env& env, const HistoryOptions& options);
  ~HistoryWriter();
  HistoryWriter(const HistoryWriter&) = delete;
  HistoryWriter& operator=(const HistoryWriter&) = delete;
  /// Opens the repository. Must be called exactly once, before any other method.
  [[nodiscard]] HistoryResult<void> open();

  /// Returns the sequence number of the newest published record, or 0 if the repository has no
  /// commits. This includes records covered by a gap commit, and conflict and start records after
  /// the head of main.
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
  [[nodiscard]] HistoryResult<void> add(const Record& record);
  /// Replaces HistoryOptions::redact for the following records. Existing commits do not change.
  void redact(std::vector<std::string> globs);
  /// Redacts the values of the paths that match `glob` from both future and existing commits.
  /// Subsequent calls to publish() and maintain() rewrite the history incrementally, and a crash
  /// does not cancel the request. When the rewrite is complete, calls fail with the code
  /// kRewritten, and the caller must open a new writer, which installs the new history. Errors:
  /// kMismatch if the request is rejected (nothing has changed), kIo.
  [[nodiscard]] HistoryResult<void> redact_history(const std::string& glob);
  static constexpr int kWrittenAnew = -1;  ///< A HistoryError::code that is not an errno value.
  /// Returns true while a rewrite is pending. During that time, maintain() may be called between
  /// any two records.
  [[nodiscard]] bool is_redacting() const noexcept;
  /// Sets the current lag behind the journal. Records are squashed if it exceeds 0.5 s.
  void note_lag(std::int64_t lag_us) noexcept { lag_us_ = lag_us; }
  /// Returns the guests that exceeded their history quota since the last call. Each guest is
  /// reported only once.
  [[nodiscard]] std::vector<DomId> take_beyond_share() { return share_.take_news(); }
  /// The time to pass to flush_aggregate() before a clean shutdown, to force the commit.
  static constexpr std::int64_t kAtTheEnd = std::numeric_limits<std::int64_t>::max();
  /// Writes the aggregate commit for over-quota guests if it is due at `time_us`. add() does this
  /// automatically, so call it only while no records arrive. Returns true if there is a new commit
  /// to publish.
  [[nodiscard]] HistoryResult<bool> sum_up(std::int64_t time_us);
  /// Returns true if the previous writer crashed with an unwritten aggregate commit. Until
  /// recover_aggregate() is called, the tree lacks those changes and records are applied on a
  /// best-effort basis.
  [[nodiscard]] bool lacks_summary() const noexcept { return lacks_summary_; }
  /// Replaces the lost aggregate commit with a snapshot. `tree` and `domains` are the state after
  /// record `seq`. Must be called after adding all records up to `seq` and before adding any later
  /// one.
  [[nodiscard]] HistoryResult<void> complete(const Tree& tree, Seq seq, std::int64_t time_us,
                                             std::span<const DomainLife> domains = {});
  /// Returns true if the open pack has reached its commit or size limit and should be published.
  [[nodiscard]] bool pack_is_full() const noexcept;
  /// Makes all added records visible. Writes and syncs the pack and its index, renames both into
  /// place, syncs the directory and then updates the refs. Does nothing if there is nothing to
  /// publish. A failed call may be retried, but if the pack exceeds HistoryOptions::pack_bytes, a
  /// new writer is required.
  [[nodiscard]] HistoryResult<void> publish();
  /// Writes a commit that contains the full tree, either after a gap (records `gap_from` to
  /// `gap_to` are missing because of `reason`) or as the root commit of a new repository. `domains`
  /// lists the domains that are introduced and not yet released.
  [[nodiscard]] HistoryResult<void> add_snapshot(const Tree& tree, Seq seq, std::int64_t time_us,
                                                 Seq gap_from, Seq gap_to, std::uint64_t changes,
                                                 std::string_view reason,
                                                 std::span<const DomainLife> domains = {});
  /// Adds `start`, a record at which the state was reset, as a commit with the empty tree and the
  /// reason for the reset. Any records from `from` up to but excluding `start` are reported as
  /// missing. Later records apply to the empty tree.
  [[nodiscard]] HistoryResult<void> begin_empty(const StartRecord& start, Seq from);
  /// Preserves a published commit and the ten minutes before it. Before their epoch expires, these
  /// commits are copied, as far as the space allotted to pins allows. Errors: kMismatch if the
  /// request is rejected (nothing has changed), kIo, kDamaged.
  [[nodiscard]] HistoryResult<void> pin(const std::string& name, const ObjectId& commit);
  [[nodiscard]] HistoryResult<void> unpin(const std::string& name);
  /// Runs one bounded step of background work: redaction, size enforcement, indexing or compaction.
  /// Returns false if there is nothing to do.
  [[nodiscard]] HistoryResult<bool> maintain();
  /// Removes the socket path from the repository, so that readers stop asking the daemon to
  /// publish. Call it at shutdown, after everything has been published.
  void sign_off();
  /// Frees buffers and caches while the writer is idle. They are reallocated on demand.
  void rest() noexcept;
  [[nodiscard]] HistoryStats stats() const;

 private:
  struct Head {
    ObjectId commit;  // Null if main has no commits yet.
    ObjectId tree;
    Seq seq = 0;
    std::int64_t time = 0;  // Committer time, in seconds.
  };
  /// A transaction's branch commit (T in docs/git-layout.md) and the base that it was written on.
  struct Branch {
    ObjectId commit;
    CommitWindow::Found base;
  };

  void sign_on();
  [[nodiscard]] bool is_stopping() const noexcept {
    return options_.stopping != nullptr && options_.stopping->load(std::memory_order_relaxed);
  }
  HistoryResult<void> read_head();
  /// Makes commit `id` the writer's head and returns its boot ID.
  HistoryResult<std::string> take_head(const ObjectId& id);
  HistoryResult<void> note_newest();
  /// Saves the first error of a non-essential operation for maintain() to report.
  template <typename T>
  void report_later(const HistoryResult<T>& done) {
    if (!done && !later_error_) later_error_ = done.error();
  }
  // Size limit (history_size.cc and history_truncate.cc).
  HistoryResult<void> open_minutes();
  void follow_commit(const ObjectId& commit);
  /// Commits per step. Bounded, because new records and shutdown wait for the step to finish.
  static constexpr std::size_t kCommitsPerStep = 4000;
  HistoryResult<void> follow_minutes(std::size_t most);
  /// Runs one step of rollup and size limit work. Returns true if there was work, in which case
  /// more may remain.
  HistoryResult<bool> go_on_to_size();
  /// Does nothing while main has unpublished commits.
  HistoryResult<void> hold_size();
  /// Ends the current epoch if record `seq` belongs to the next one.
  HistoryResult<void> end_epoch_before(Seq seq);
  HistoryResult<void> end_epoch();
  HistoryResult<void> go_on_from_minutes(Seq epoch);
  HistoryResult<void> drop_epochs();
  // An epoch can be oversized after the size limit was set or lowered. It is truncated by copying
  // its newest commits and deleting the original.
  HistoryResult<void> read_shortened();
  HistoryResult<void> begin_to_shorten(Seq epoch, double share);
  /// Deletes the whole epoch if damage prevents it from being truncated.
  HistoryResult<void> give_up_shortening(const HistoryError& error);
  /// Runs one step of the current copy, which is for either a truncated epoch or a pin.
  HistoryResult<void> go_on_copying();
  // Redaction of existing commits (history_redact.cc).
  HistoryResult<void> read_rules();
  HistoryResult<void> write_rules();
  HistoryResult<void> go_on_redacting();
  // Pins (history_pins.cc).
  void pin_crash(DomId domid, Seq seq);
  HistoryResult<void> publish_crashes();
  HistoryResult<void> remove_pin(const std::string& name);
  /// Starts copying the next pin that depends on this epoch and has not been copied yet, if any.
  HistoryResult<void> begin_to_pin(Seq epoch);
  /// Removes a pin whose commits are damaged, so that it cannot keep the epoch from expiring.
  HistoryResult<void> give_up_pin(const HistoryError& error);
  HistoryResult<void> end_pinning(const ObjectId& end);
  [[nodiscard]] std::uint64_t bytes_of_pins(bool with_crashes) const;
  /// Deletes the pack groups of incomplete pin copies.
  HistoryResult<void> drop_unpinned();
  HistoryResult<void> forget_conflicts(Seq up_to);
  HistoryResult<void> drop_epoch(Seq epoch);
  HistoryResult<void> drop_unused_lines();
  HistoryResult<void> ready_shadow();
  HistoryResult<void> add_commit(const CommitRecord& record);
  HistoryResult<void> fold(const CommitRecord& record, const MessageParts& parts, unsigned most,
                           bool loosely);
  HistoryResult<void> close_fold();
  /// Charges the bytes written since the last call to `domains`, which has one entry per record.
  /// The history quota is charged in proportion to `costs`.
  void charge(std::span<const DomId> domains, std::span<const std::uint64_t> costs);
  void charge(DomId domid);
  // Over-quota guests (history_over_quota.cc).
  HistoryResult<void> read_beyond_share();
  HistoryResult<void> note_beyond_share();
  HistoryResult<void> hold_back(const CommitRecord& record);
  /// Commits `aggregate`, which holds either all pending changes or a subset of them.
  HistoryResult<void> write_summary(Summary& summary, std::int64_t time_us);
  void commit_summary(const Summary& summary, const ObjectId& tree);
  [[nodiscard]] std::string left_out_text(std::string_view path, std::string_view value);
  /// Writes the full tree to the open pack and makes it the shadow tree. Returns the root tree's
  /// ID.
  HistoryResult<ObjectId> take_tree(const Tree& tree, Seq seq, std::span<const DomainLife> domains);
  HistoryResult<void> add_conflict(const ConflictRecord& record);
  HistoryResult<void> add_start(const StartRecord& record);
  /// Updates the domain's file and writes a commit if the record is a domain event.
  HistoryResult<void> add_state(const StateRecord& record);
  /// Sets the boot ID for the following commits. Records from another boot keep the host name of
  /// the newest commit, so that a host that takes over an HA store produces the same commits as the
  /// previous leader.
  void begin_boot(std::string_view id);
  HistoryResult<void> add_record(const Record& record);
  HistoryResult<void> add_splits(Seq seq, std::int64_t time_us);
  /// Appends a commit with the given message to main, with the daemon as its author.
  void add_own(const ObjectId& tree, Seq seq, std::int64_t time_us, const std::string& message);
  HistoryResult<Branch> write_branch(const CommitWindow::Found& base,
                                     std::span<const Change> changes, MessageParts parts);
  ObjectId write_commit(const ObjectId& tree, std::span<const ObjectId> parents,
                        std::string_view author, std::int64_t time_us, std::string_view message);
  void advance(const ObjectId& commit, const ObjectId& tree, Seq seq, std::int64_t time_us,
               Seq first_seq = 0);
  /// Applies the changes to `tree` and returns them formatted for the commit message.
  HistoryResult<std::vector<ShownChange>> apply_all(ShadowTree& tree,
                                                    std::span<const Change> changes, Seq seq,
                                                    bool loosely, bool with_values);
  HistoryResult<std::string> show(std::string_view path, const StoredValue& value);
  void remember(const StoredValue& stored, std::string_view value);
  std::string author_of(const MessageParts& parts) const;
  HistoryResult<void> load_conflicts();
  HistoryResult<void> publish_conflicts();

  /// A redaction rule added by redact_history(). It is pending until the existing commits have been
  /// rewritten.
  struct Rule {
    std::string glob;
    bool due = false;
  };

  HistoryOptions options_;
  Redaction redaction_;
  std::vector<Rule> rules_;
  std::string redact_error_;  // Why the rewrite is halted until the next writer is opened.
  RepositoryFiles files_;
  std::string host_;
  std::string boot_id_;
  std::string noted_;  ///< The line for main's head in the `last-seq` file.
  std::unique_ptr<ObjectStore> objects_;
  std::unique_ptr<ShadowTree> shadow_;
  std::unique_ptr<VmNames> names_;
  const std::function<std::string(DomId)> name_of_ = [this](DomId id) { return names_->of(id); };
  std::unique_ptr<CommitWindow> window_;
  std::unique_ptr<PackKeeper> keeper_;
  std::unique_ptr<IndexKeeper> index_;
  std::unique_ptr<MinuteLine> minutes_;
  // Copies either copying_pin_ or the newest part of truncating_epoch_.
  std::unique_ptr<EpochCopy> copy_;
  std::unique_ptr<HistoryRewrite> rewrite_;
  std::string pinned_;  // Empty if no pin is being copied.
  Seq shortened_ = 0;
  std::vector<std::pair<std::string, ObjectId>> crashes_;  // Pins for publish() to create.
  ConflictRing ring_;
  FoldRate rate_;
  OpenFold fold_;
  GuestShare share_;
  Summary summary_;
  Summary touched_;  // The part of aggregate_ that the current record depends on.
  bool lacks_summary_ = false;
  std::string beyond_share_;  // Contents of the `over-quota` file.
  // Pack size before the open squashed commit or the current record.
  std::uint64_t pack_bytes_ = 0;
  std::int64_t lag_us_ = 0;
  std::optional<HistoryError> broken_;  // A fatal error; only a new writer can continue.
  Head head_;
  Seq last_added_ = 0;
  Seq durable_seq_ = 0;
  std::uint64_t open_commits_ = 0;
  std::int64_t open_since_ = 0;  // Time of the first commit in the open pack, in seconds.
  bool shadow_ready_ = false;
  bool main_moved_ = false;
  bool ring_loaded_ = false;
  bool ring_changed_ = false;
  std::unordered_map<ObjectId, std::string, ObjectIdHash> shown_;
  std::string scratch_;
  std::optional<HistoryError> later_error_;  // Reported by the next maintain().
  HistoryStats stats_;
};

/// Opens or creates the repository, and removes stale locks and temporary files left by a previous
/// writer. Fails with kDamaged if the head of main cannot be read.
[[nodiscard]] HistoryResult<std::unique_ptr<HistoryWriter>> open_history_writer(
    Env& env, const HistoryOptions& options);

}  // namespace vxs::store
