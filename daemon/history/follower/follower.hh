// Converts journal records into Git commits (docs/explanation/architecture.md, "History").
// docs/reference/glossary.md defines the terms "publish" and "gap commit".
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "daemon/history/follower/daemon_link.hh"
#include "store/base/keep_free.hh"
#include "store/base/result.hh"
#include "store/history/writer/history_options.hh"
#include "store/state/loss_cause.hh"

namespace vxs::store {
class HistoryWriter;
}

namespace vxs::daemon::history {

class PublishScheduler;

/// The main loop of the history process. Not thread-safe.
class Follower {
 public:
  /// `task` must be a Follow task. `daemon` and `task` must outlive the follower.
  /// `state_directory` is the file that was attached to the task.
  Follower(DaemonLink& daemon, const pb::Task& task, Descriptor state_directory);

  /// Follows the journal, and retries after errors. Returns when the daemon stops, or if the
  /// repository's directory has been removed or replaced; only a new process can use the new one.
  void run();

 private:
  using Clock = std::chrono::steady_clock;
  /// The outcome of reading a batch of journal records.
  enum class BatchResult : std::uint8_t {
    kMore,  ///< More records may be available.
    kEnd,   ///< All durable records have been read.
    kGap,   ///< The next records cannot be committed individually; see handle_gap().
  };
  /// The description of a snapshot commit.
  struct Gap {
    std::string reason;
    Seq from = 0;               ///< The first missing record; 0 if none is missing.
    std::uint64_t records = 0;  ///< The number of missing records; 0 if it is unknown.
  };

  /// Creates and locks the repository's directory, and confines the process to it.
  Result<void> acquire_directory();
  [[nodiscard]] bool is_directory_replaced() const;
  /// Returns true if the error may be due to files that root's Git has created. Only a new process
  /// can take them over, before it gives up root.
  [[nodiscard]] bool is_blocked_by_root(const Error& error) const;

  // Unless documented otherwise, the functions below that return bool return false after an error.
  // The error has already been logged, and the repository must be reopened.

  /// Opens the repository and follows the journal until run() must return.
  bool run_writer();
  /// Passes new journal records to `writer` and publishes the commits.
  bool follow(store::HistoryWriter& writer);
  /// Passes up to 512 records from `tail` to the writer.
  Result<BatchResult> read_records(store::HistoryWriter& writer, store::JournalTail& tail,
                                   PublishScheduler& scheduler);
  /// Publishes the added records if publication is due. `is_final` means that the process is about
  /// to exit.
  bool publish_if_due(store::HistoryWriter& writer, BatchResult batch_result, bool is_final,
                      PublishScheduler& scheduler);
  bool publish(store::HistoryWriter& writer);
  /// If a crash lost an aggregate commit (the combined changes of over-quota guests), takes a
  /// snapshot and commits it once `tail` has reached the snapshot's sequence number.
  bool recover_lost_aggregate(store::HistoryWriter& writer, const store::JournalTail& tail,
                              PublishScheduler& scheduler);
  /// Passes changed redaction rules to the writer. Must be called before adding each record or
  /// tree.
  void update_redaction_rules(store::HistoryWriter& writer);
  [[nodiscard]] bool has_command() const;
  /// Executes the daemon's oldest pending command. Returns false if there is none, or if it has to
  /// wait for a repair. Fails, and leaves it pending, if it needs the space that keep-free
  /// reserves.
  Result<bool> execute_command(store::HistoryWriter& writer);
  void finish_command(const Result<void>& result);
  /// Runs one maintenance step while the writer is idle. Returns true if more work remains.
  Result<bool> maintain(store::HistoryWriter& writer);
  /// Writes one commit in place of the records starting at the position of `tail`. The commit holds
  /// the empty tree if a later boot started with one, and the current tree otherwise.
  bool handle_gap(store::HistoryWriter& writer, const store::JournalTail& tail);
  bool write_reset_commit(store::HistoryWriter& writer, Seq from, Seq reset_seq);
  bool write_gap_commit(store::HistoryWriter& writer, Seq from);
  /// Returns why the records from `from` to `to` are missing.
  [[nodiscard]] store::LossCause find_gap_cause(const store::HistoryWriter& writer, Seq from,
                                                Seq to) const;
  [[nodiscard]] Gap explain_gap(const store::HistoryWriter& writer, Seq from, Seq to) const;
  /// Records that the previous run's repository is gone, if no gap commit will show that.
  Result<void> record_lost_repository(const store::HistoryWriter& writer);

  /// Logs quota warnings and passes the writer's progress and statistics to the daemon.
  void report_progress(store::HistoryWriter& writer);
  void log_warnings(store::HistoryWriter& writer);
  void send_progress();
  [[nodiscard]] bool is_ending() const { return ending_keep_free_mib_.has_value(); }
  [[nodiscard]] bool failing() const { return progress_.state() != pb::Progress::STATE_WRITING; }
  [[nodiscard]] bool suspended() const {
    return progress_.state() == pb::Progress::STATE_SUSPENDED;
  }
  void clear_failure();
  /// Handles a writer error, logging only the first of a series. Always returns false.
  bool fail(const Error& error);
  /// Returns how many more bytes must be freed for the history to resume. It needs the keep-free
  /// amount, a small margin and space for a full tree.
  std::uint64_t space_shortfall();
  /// Suspends the history until there is enough space. Returns false if run() must return.
  bool wait_for_space();
  /// Applies the limits and the pending command, using the space that keep-free reserves. Opens
  /// `writer` if it is null, and closes it after an error.
  Result<void> maintain_suspended(std::unique_ptr<store::HistoryWriter>& writer);
  void suspend(std::uint64_t shortfall);
  /// Creates the file whose removal makes room for deleting history from a completely full disk.
  void create_spare_file();
  /// Enough for a copy of the tree, without which the current epoch cannot be deleted.
  [[nodiscard]] std::uint64_t wanted_spare_bytes() const;
  [[nodiscard]] std::string spare_file() const;

  /// Applies the daemon's updates. If there is none, waits up to `timeout` for one.
  void poll_daemon(std::chrono::milliseconds timeout = {});
  /// Prepares for the end of recording, or returns to normal operation; see Update.is_ending.
  void set_ending(bool is_ending);
  /// Sleeps for the given time, or until the final attempt is due. Otherwise returns false
  /// immediately if the daemon is stopping.
  bool sleep(std::chrono::milliseconds time);
  /// Returns true if the daemon's time for a backlog has elapsed and many records are still unread.
  [[nodiscard]] bool is_too_far_behind(const store::JournalTail& tail) const;

  DaemonLink& daemon_;
  const pb::Task& task_;
  std::unique_ptr<Env> env_ = make_posix_env();
  KeepFreeEnv keep_free_env_{*env_};  ///< Enforces keep-free; used for all history writes.
  store::HistoryOptions options_;
  Descriptor state_directory_;  ///< Closed once the repository has been found in it.
  bool shares_file_system_with_journal_ = false;
  Descriptor directory_;  ///< Locked, so that there is only one writer.
  store::PermTable perms_;
  store::TreeStats tree_stats_;
  pb::Progress progress_;
  std::string sent_progress_;  ///< Serialised.

  bool stopping_ = false;
  Clock::time_point backlog_deadline_;  ///< Set together with stopping_.
  /// While recording ends, the free space that the history leaves even then.
  std::optional<std::uint32_t> ending_keep_free_mib_;
  /// Recording ends, and the repository has not been opened since that became known.
  bool is_final_attempt_due_ = false;
  std::atomic<bool> postpones_maintenance_{false};  ///< While stopping or ending.
  /// Opening a new writer may cure the error, so skip the retry delay.
  bool reopen_immediately_ = false;
  bool has_left_root_ = false;
  bool needs_new_process_ = false;
  unsigned repairs_ = 0;  ///< Since the last successful write.
  /// No records are added until space_shortfall() is 0.
  bool awaits_space_ = false;
  bool has_retried_for_space_ = false;  ///< Since the last successful write.
  /// A suspension has been logged, and no write has succeeded since.
  bool is_suspension_logged_ = false;
  Seq resync_from_;
  /// If set, the reason for replacing the next records with a gap commit.
  std::optional<store::LossCause> skip_reason_;
  /// The journal's last durable record when the latest suspension ended.
  Seq suspended_until_seq_ = 0;
  std::optional<Snapshot> aggregate_snapshot_;  ///< See recover_lost_aggregate().
  std::uint64_t spare_bytes_ = 0;  ///< The size that create_spare_file() last aimed for.
};

}  // namespace vxs::daemon::history
