// Converts records into commits in the open pack. It decides whether a record gets its own commit,
// is squashed with others or joins the aggregate commit of over-quota guests.
#pragma once

#include <cstdint>
#include <functional>
#include <limits>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "store/base/result.hh"
#include "store/history/format/commit_message.hh"
#include "store/history/format/domain_file.hh"
#include "store/history/format/message_builder.hh"
#include "store/history/format/redaction.hh"
#include "store/history/git/object_store.hh"
#include "store/history/git/repository_files.hh"
#include "store/history/refs/branches.hh"
#include "store/history/shadow/shadow_tree.hh"
#include "store/history/shadow/vm_names.hh"
#include "store/history/writer/change_formatter.hh"
#include "store/history/writer/history_options.hh"
#include "store/history/writer/history_quota.hh"
#include "store/history/writer/pending_aggregate.hh"
#include "store/history/writer/pending_squash.hh"
#include "store/history/writer/quota_file.hh"
#include "store/history/writer/squash_policy.hh"
#include "store/history/writer/watch_log_writer.hh"
#include "store/history/writer/watch_recorder.hh"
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
  [[nodiscard]] const std::optional<Error>& fatal_error() const noexcept { return fatal_error_; }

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
  /// Writes the open squashed commit, if there is one.
  [[nodiscard]] Result<void> flush_squash();

  [[nodiscard]] std::vector<DomId> take_newly_over_quota() {
    return quota_.take_newly_over_quota();
  }
  [[nodiscard]] Result<bool> flush_aggregate(std::int64_t time_us);
  [[nodiscard]] bool has_lost_aggregate() const noexcept { return has_lost_aggregate_; }
  /// Returns true if the head's tree lacks changes of over-quota guests.
  [[nodiscard]] bool has_pending_aggregate() const noexcept {
    return has_lost_aggregate_ || !aggregate_.empty();
  }
  [[nodiscard]] Result<void> recover_aggregate(const Tree& tree, Seq seq, std::int64_t time_us,
                                               std::span<const DomainSnapshot> domains = {});
  /// Saves the over-quota guests and has_pending_aggregate() for the next writer. Error: kIo.
  [[nodiscard]] Result<void> save_quota_state();
  [[nodiscard]] WatchLogWriter& watch_log() noexcept { return watch_log_; }

  /// Reduces the directory cache to its limit. REQUIRES: no squashed commit is open.
  void trim_cache();
  void release_memory() noexcept { formatter_.release_memory(); }
  /// Returns statistics in which only the fields about records, guests and the cache are set.
  [[nodiscard]] HistoryStats stats() const;

 private:
  /// A transaction's branch commit (T in docs/reference/git-format.md) and the base that it was
  /// written on.
  struct Branch {
    ObjectId commit;
    CommitWindow::Match base;
  };

  /// Loads the head's tree into the shadow tree, unless the shadow tree is already up to date.
  Result<void> prepare_shadow();
  /// Flushes the shadow tree for a commit on `main`, which also carries the pending watch events.
  Result<ObjectId> flush_with_watches();
  /// Adds the record to the watch log, and writes a marker if too many events are pending.
  Result<void> add_to_watch_log(const StateRecord& record);
  Result<void> add_record(const Record& record);
  Result<void> add_commit(const CommitRecord& record);
  Result<void> add_cleanup(const CommitRecord& record);
  /// Records the changes in full, in a commit of their own or a squashed one.
  Result<void> write_changes(const CommitRecord& record, const Payer& payer);
  /// Returns true if the record is a guest's write that changes nothing and needs no commit.
  [[nodiscard]] bool is_redundant(const CommitRecord& record);
  /// Returns true if the node is known to have this value in the store.
  [[nodiscard]] bool has_value(std::string_view path, std::string_view value);
  /// Sets the changes of `parts`, and checks their backends against the shadow tree.
  void set_changes(MessageParts& parts, std::span<const FormattedChange> changes);
  Result<void> add_attempt(const AttemptRecord& record);
  /// Marks a guest's failed transaction as omitted, at the guest's expense.
  void omit_attempt(const AttemptRecord& record, std::string_view reason);
  Result<void> add_start(const StartRecord& record);
  /// Updates the domain's file and writes a commit if the record is a domain event.
  Result<void> add_state(const StateRecord& record);
  /// Writes a domain event that leaves the tree unchanged. It counts towards the guest's history
  /// quota. While the guest is over that quota, it is omitted unless the reserve covers it.
  Result<void> add_refusal(const StateRecord& record, const RequestRefused& refused);
  Result<void> write_refusal(const StateRecord& record, const RequestRefused& refused,
                             const Payer& payer);
  Result<void> add_to_squash(const CommitRecord& record, MessageParts parts, const Payer& payer,
                             unsigned max_records, bool best_effort);
  Result<void> add_to_aggregate(const CommitRecord& record, const Payer& payer);
  /// Lists the record's deferred changes in kStaleFile, with a commit if necessary.
  Result<void> mark_stale(const CommitRecord& record, DomId guest);
  Result<void> write_stale_file(const StalePaths& paths);
  /// Returns true if deferring `change` would leave a device with an outdated state in the history.
  Result<bool> outdates_device_state(const Change& change, const Payer& payer);
  /// Commits partial_aggregate_, if it is not empty, because of a record that `payer` pays for.
  Result<void> write_partial_aggregate(const Payer& payer, std::int64_t time_us);
  /// Commits `aggregate`, which holds either all pending changes or a subset of them.
  Result<void> write_aggregate(PendingAggregate& aggregate, std::int64_t time_us);
  void commit_aggregate(const PendingAggregate& aggregate, const ObjectId& tree);
  /// Writes the full tree to the open pack and makes it the shadow tree, which the caller must
  /// flush.
  Result<void> import_tree(const Tree& tree, Seq seq, std::span<const DomainSnapshot> domains);
  /// Empties the shadow tree, apart from the watch log.
  Result<void> clear_shadow();
  /// Adds a gap to the record of missing periods.
  Result<void> record_gap(LossCause cause, Seq first, Seq last, std::int64_t end_us);
  /// Splits each directory that has grown too large into buckets, with one commit per directory.
  Result<void> add_splits(Seq seq, std::int64_t time_us);
  /// Appends a commit with the given message to `main`, with the daemon as its author.
  void add_daemon_commit(const ObjectId& tree, Seq seq, std::int64_t time_us,
                         const std::string& message);
  Result<Branch> write_branch(const CommitWindow::Match& base, std::span<const Change> changes,
                              MessageParts parts);
  /// Charges the bytes written since the last call to `payers`, which has one entry per record.
  /// The history quota is charged in proportion to `costs`.
  void charge(std::span<const Payer> payers, std::span<const std::uint64_t> costs);
  void charge(const Payer& payer);
  [[nodiscard]] std::string format_author(const MessageParts& parts);

  RepositoryFiles& files_;
  ObjectStore& objects_;
  Branches& branches_;
  const Redaction& redaction_;
  const std::size_t cache_bytes_;
  ChangeFormatter formatter_;
  ShadowTree shadow_;
  bool shadow_ready_ = false;  // False if shadow_ must be reloaded from the head's tree.
  VmNames vm_names_;
  const std::function<std::string(DomId)> lookup_vm_name_ = [this](DomId id) {
    return vm_names_.lookup(id);
  };
  const HasValue has_value_ = std::bind_front(&CommitWriter::has_value, this);

  SquashPolicy squash_policy_;
  PendingSquash squash_;
  std::int64_t lag_us_ = 0;
  // The time of the last record or commit. An aggregate commit has this time, and not that of its
  // own changes, because its tree includes everything up to here.
  std::int64_t clock_us_ = 0;

  HistoryQuota quota_;
  QuotaFile quota_file_;
  std::map<DomId, OmittedRefusals> omitted_refusals_;  // Of over-quota guests.
  PendingAggregate aggregate_;
  // The part of aggregate_ that the current record depends on.
  PendingAggregate partial_aggregate_;
  bool has_lost_aggregate_ = false;
  std::string lost_stale_paths_;  // The lines of kStaleFile that belong to the lost aggregate.
  // Size of the open pack before the current record or the open squashed commit. Later bytes have
  // not been charged to a domain yet.
  std::uint64_t charged_pack_bytes_ = 0;

  const bool records_watches_;
  WatchLogWriter watch_log_{files_, shadow_, branches_};
  WatchRecorder watches_;

  std::optional<Error> fatal_error_;
  HistoryStats stats_;
};

}  // namespace vxs::store
