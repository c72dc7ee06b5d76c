// The history writer, which converts journal records into commits in a bare Git repository. Stock
// git can read the repository at any time (docs/reference/git-format.md;
// docs/explanation/architecture.md, "History").
//
// HistoryWriter is not thread-safe. It is used only by the history process and must be the only
// writer of the repository.
//
// This class only opens the parts and orders their work. CommitWriter turns records into commits,
// Retention decides which epochs to keep, EpochSet starts and deletes them, and Repair sets damage
// aside.
//
// If damage to the repository makes a method fail, the error has the code kNeedsRepair. The caller
// opens a new writer, which sets the damage aside, and then checks needs_snapshot().
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "store/base/env.hh"
#include "store/base/result.hh"
#include "store/history/format/domain_file.hh"
#include "store/history/format/message_builder.hh"
#include "store/history/git/object_store.hh"
#include "store/history/git/repository_files.hh"
#include "store/history/index/indexer.hh"
#include "store/history/refs/branches.hh"
#include "store/history/retention/pack_compactor.hh"
#include "store/history/retention/retention.hh"
#include "store/history/writer/commit_writer.hh"
#include "store/history/writer/deferred_error.hh"
#include "store/history/writer/history_options.hh"
#include "store/history/writer/redaction_rules.hh"
#include "store/history/writer/repair.hh"
#include "store/state/record.hh"
#include "store/tree/tree.hh"

namespace vxs::store {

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
  /// May be true after a repair. The caller must then call add_snapshot() with a state that is not
  /// older than durable_seq(), and publish(). Records are rejected until the snapshot is added.
  [[nodiscard]] bool needs_snapshot() const noexcept { return needs_snapshot_; }
  /// Returns and clears the messages that the caller should log.
  [[nodiscard]] std::vector<std::string> take_warnings() { return std::exchange(warnings_, {}); }
  /// Adds a record to the open pack. It becomes visible after publish(). Records must arrive in
  /// order; a record that was already added is ignored, which allows replay after a crash.
  ///
  /// Without squashing and within an epoch, the same records always produce the same commit IDs.
  /// Squashing also depends on the lag, on when publish() was called and on when the writer was
  /// opened. Published commits never change.
  ///
  /// An error while a squashed commit is open is fatal: all later calls fail, and the caller must
  /// open a new writer.
  [[nodiscard]] Result<void> add(const Record& record);
  /// Replaces HistoryOptions::redact for the following records. Existing commits do not change.
  void redact(std::vector<std::string> globs);
  /// Durably adds redaction rules, publishes, and starts an epoch that holds no matching value. The
  /// earlier epochs still do; see drop_epochs(). Errors: kRejected (nothing has changed), kIo.
  [[nodiscard]] Result<void> add_redaction_rules(std::span<const std::string> rules);
  /// Returns the rules that have been added, one per line.
  [[nodiscard]] std::string_view added_rules() const noexcept { return redaction_rules_.added(); }
  /// Deletes epochs with their pins and index files, and any copies that `git gc` has made. Ignores
  /// those that no longer exist. Errors: kRejected (an epoch has not ended), kIo.
  [[nodiscard]] Result<void> drop_epochs(const std::set<EpochNumber>& numbers);
  /// Reports that the caller has found damage in these epochs. If this succeeds, all later calls
  /// fail with kNeedsRepair, and the next writer sets them aside. Error: kIo.
  [[nodiscard]] Result<void> report_damage(const std::set<EpochNumber>& numbers);
  static constexpr int kNeedsRepair = -1;  ///< An Error::code that is not an errno value.
  /// Sets the current lag behind the journal. Records are squashed if it exceeds 0.5 s.
  void set_lag(std::int64_t lag_us) noexcept { commits_->set_lag(lag_us); }
  /// Returns the guests that exceeded their history quota since the last call. Each guest is
  /// reported only once.
  [[nodiscard]] std::vector<DomId> take_newly_over_quota() {
    return commits_->take_newly_over_quota();
  }
  /// The time to pass to flush_aggregate() before a clean shutdown, to force the commit.
  static constexpr std::int64_t kShutdownTime = CommitWriter::kShutdownTime;
  /// Writes the aggregate commit for over-quota guests if it is due at `time_us`. add() does this
  /// automatically, so call it only while no records arrive. Returns true if there is a new commit
  /// to publish.
  [[nodiscard]] Result<bool> flush_aggregate(std::int64_t time_us);
  /// Returns true if the previous writer crashed with an unwritten aggregate commit. Until
  /// recover_aggregate() is called, the tree lacks those changes and records are applied on a
  /// best-effort basis.
  [[nodiscard]] bool has_lost_aggregate() const noexcept {
    return !needs_snapshot_ && commits_->has_lost_aggregate();
  }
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
  /// lists the domains that are introduced and not yet released. If needs_snapshot() is true, the
  /// gap is extended to include the commits that were set aside.
  [[nodiscard]] Result<void> add_snapshot(const Tree& tree, Seq seq, std::int64_t time_us,
                                          Seq gap_from, Seq gap_to, std::uint64_t changes,
                                          std::string_view reason,
                                          std::span<const DomainSnapshot> domains = {},
                                          WatchSnapshot watches = {});
  /// Writes a gap commit with the tree of its parent. Use it if changes may be missing before `seq`
  /// and the resulting state is unknown too. REQUIRES: there is a commit, and `seq` is newer.
  [[nodiscard]] Result<void> add_gap(Seq seq, std::int64_t time_us, std::string_view reason);
  /// Adds `start`, a record at which the state was reset, as a commit with the empty tree and the
  /// reason for the reset. Any records from `from` up to but excluding `start` are reported as
  /// missing because of `cause`. Later records apply to the empty tree.
  [[nodiscard]] Result<void> add_reset(const StartRecord& start, Seq from,
                                       LossCause cause = LossCause::kUnknown);
  /// Returns true if the newest record belongs to an earlier boot of the host.
  [[nodiscard]] bool ends_in_other_boot() const { return branches_->boot_id() != options_.boot_id; }
  /// Exempts the epoch of a published commit from expiry. Errors: kRejected (nothing has changed),
  /// kIo.
  [[nodiscard]] Result<void> pin(const std::string& name, const ObjectId& commit);
  [[nodiscard]] Result<void> unpin(const std::string& name);
  /// Runs one bounded step of background work: expiry, indexing or
  /// compaction. Returns false if there is nothing to do.
  [[nodiscard]] Result<bool> maintain();
  /// The part of maintain() that ends and deletes epochs.
  [[nodiscard]] Result<void> enforce_limits();
  /// Call it at shutdown, so that the next boot does not mistake idle time for a jump of the clock.
  void save_clock();
  /// Deletes the superseded packs without waiting for the end of their grace period. Call it before
  /// closing a repository that no writer will open again. Error: kIo.
  [[nodiscard]] Result<void> remove_superseded_packs();
  /// Removes the socket path from the repository, so that readers stop asking the daemon to
  /// publish. Call it at shutdown, after everything has been published.
  void remove_socket_file();
  /// Frees buffers and caches while the writer is idle. They are reallocated on demand.
  void release_memory() noexcept;
  [[nodiscard]] HistoryStats stats() const;

 private:
  Result<void> open_parts();
  Result<void> publish_all();
  /// A kDamaged error from this step does not prevent new commits.
  Result<bool> run_maintenance_step();
  void write_socket_file();
  [[nodiscard]] bool is_stopping() const noexcept {
    return options_.stopping != nullptr && options_.stopping->load(std::memory_order_relaxed);
  }
  /// Returns the fatal error, if there was one. Only a new writer can then continue.
  [[nodiscard]] Result<void> check_usable() const;
  /// Like check_usable(), but also fails until the snapshot of a repair has been added.
  [[nodiscard]] Result<void> check_accepts_records() const;
  /// Returns `result`, unless it is a kDamaged error. Requests a repair in that case.
  template <typename T>
  Result<T> repair_on_damage(Result<T> result) {
    if (result || result.error().kind != Error::Kind::kDamaged) return result;
    return request_repair(result.error().text(), {});
  }
  /// Returns the error for the caller, which is also made fatal.
  tl::unexpected<Error> request_repair(const std::string& cause, std::set<EpochNumber> epochs);
  /// Returns `result`, and makes its error fatal.
  template <typename T>
  Result<T> fatal_on_error(Result<T> result) {
    if (!result) fatal_error_ = result.error();
    return result;
  }
  [[nodiscard]] std::int64_t now_us() const;
  [[nodiscard]] AgeClock::Reading read_clocks() const;
  /// The time of the last record or, if this writer has not added any, of the last commit.
  [[nodiscard]] std::int64_t last_time_us() const;
  void on_commit(BranchIndex branch, const ObjectId& commit, std::int64_t time_us);
  /// Makes room for the open pack.
  Result<void> expire();
  /// Starts an epoch at the heads. REQUIRES: everything is published.
  Result<void> start_epoch();
  /// Publishes, and starts an epoch that holds nothing about earlier changes except their result.
  Result<void> start_epoch_at(std::int64_t time_us);
  /// Call it before adding a record or a snapshot with this time.
  Result<void> start_epoch_if_old(std::int64_t time_us);
  /// Like start_epoch_at() the last record. A later time could be ahead of the next record.
  Result<void> end_old_epoch();
  Result<void> publish_pack();
  /// Does a share of the background work after publishing, because a busy writer may never get to
  /// maintain().
  Result<void> maintain_after_publish();

  HistoryOptions options_;
  RepositoryFiles files_;
  RepositoryFiles expiry_files_;  // See HistoryOptions::expiry_env.
  DeferredError deferred_error_;
  std::vector<std::string> warnings_;
  RedactionRules redaction_rules_{files_};
  // open() creates the parts. Each one may refer to those above it.
  std::optional<ObjectStore> objects_;
  std::optional<PackCompactor> compactor_;
  std::optional<EpochSet> epochs_;
  std::optional<Repair> repair_;
  std::optional<Indexer> indexer_;
  std::optional<Branches> branches_;
  std::optional<Retention> retention_;
  std::optional<CommitWriter> commits_;

  std::optional<Error> fatal_error_;
  Seq durable_seq_ = 0;
  bool needs_snapshot_ = false;
  std::uint64_t open_pack_commits_ = 0;
  std::optional<std::int64_t> last_record_us_;
  /// The time of the unpublished record for which the clocks were last read.
  std::optional<std::int64_t> checked_record_us_;
  bool is_ending_epoch_ = false;  // New commits are markers, which do not make the epoch younger.
  /// The start of an epoch that began without a commit, until that commit is published.
  std::optional<EpochBoundary> pending_start_;
  std::uint64_t total_commits_ = 0, published_objects_ = 0, published_bytes_ = 0;
};

/// Opens or creates the repository, removes stale locks and temporary files left by a previous
/// writer, and sets damage aside. That reads every pack, but only if damage was found.
[[nodiscard]] Result<std::unique_ptr<HistoryWriter>> open_history_writer(
    Env& env, const HistoryOptions& options);

}  // namespace vxs::store
