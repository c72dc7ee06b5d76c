// The history thread, which converts journal records into Git commits
// (docs/explanation/architecture.md, "History"). It reads the journal asynchronously: the main
// thread never waits for it, and requests succeed even if the history cannot be written. README.md
// defines the terms "publish" and "gap commit".
#pragma once

#include <algorithm>
#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "daemon/history/history_command_queue.hh"
#include "daemon/history/history_crash_counter.hh"
#include "store/base/keep_free.hh"
#include "store/base/result.hh"
#include "store/history/format/domain_file.hh"
#include "store/history/writer/history_options.hh"
#include "store/journal/journal.hh"
#include "store/journal/writer/tail.hh"
#include "store/tree/tree.hh"

namespace vxs::store {
class HistoryWriter;
}

namespace vxs::daemon {

class PublishScheduler;

/// A snapshot of the full tree, passed from the main thread to the history thread.
struct HistorySnapshot {
  const store::Tree* tree = nullptr;  ///< Valid and immutable until Hooks::unpin().
  Seq seq = 0;
  std::int64_t time_us = 0;
  /// Domains that are introduced and not yet released.
  std::vector<store::DomainSnapshot> domains{};
};

/// Describes changes that are missing from the repository at start-up for a reason other than lost
/// journal records.
struct HistoryStartInfo {
  /// If the tree was restored from this repository, the sequence number that it was given. No
  /// records are missing up to that number.
  Seq restored_seq = 0;
  /// Non-zero if the history was disabled for a while. The existing commits, which end just before
  /// this sequence number, do not lead to the current state, so a snapshot commit is written next.
  Seq resync_from = 0;
  std::uint64_t missing_records = 0;  ///< Records created while the history was disabled.
  /// Non-zero if this run starts from a state that was imported from another daemon, with this
  /// sequence number.
  Seq imported_seq = 0;
};

class HistoryThread {
 public:
  struct Hooks {
    /// Schedules a task on the main thread.
    std::function<void(std::function<void()>)> post;
    /// Pins and returns the newest durable version of the tree. The first call may return the
    /// version at HistoryStartInfo::imported_seq instead. Called on the main thread.
    std::function<HistorySnapshot()> pin;
    /// Releases the pinned version. Called on the main thread.
    std::function<void()> unpin;
    /// Reports that the history no longer needs the journal records up to this sequence number,
    /// because they are in the repository or there is no disk space for them. Called on the main
    /// thread.
    std::function<void(Seq)> on_durable;
    /// Logs a message. May be called on any thread.
    std::function<void(bool error, std::string message)> log;
  };

  /// `env` and `journal` must outlive this object.
  ///
  /// `crash_count_file` records how many times in a row this thread crashed the daemon at the same
  /// record (see HistoryCrashCounter). After two crashes, the pending records are replaced by one
  /// gap commit. After three, the history is disabled until a clean shutdown or an upgrade. An
  /// empty path disables crash counting.
  HistoryThread(Env& env, store::HistoryOptions options, const store::Journal& journal, Hooks hooks,
                std::string crash_count_file = {});
  ~HistoryThread();
  HistoryThread(const HistoryThread&) = delete;
  HistoryThread& operator=(const HistoryThread&) = delete;

  void start(HistoryStartInfo start_info = {});
  /// Publishes all records that are currently durable and stops the thread. Waits at most
  /// `timeout_ms`, but gives up after `timeout_ms` / 20 if thousands of records are still unread;
  /// the next start processes the remaining records. Calls `pump` repeatedly on the main thread
  /// while waiting, so that posted tasks can run.
  void stop(std::int64_t timeout_ms, const std::function<void()>& pump);

  /// Requests that all currently durable records be published promptly instead of within
  /// PublishScheduler::kPublishInterval. Used when a client is about to read the history or a guest
  /// is waiting for journal space. May be called on any thread.
  void publish_soon();
  /// Sets how much disk space the history leaves free, effective from the next write. May be called
  /// on any thread.
  void set_keep_free(KeepFree keep_free) noexcept { keep_free_env_.set_limit(keep_free); }
  /// Reserves disk space for a journal that is on the same file system and may grow to `budget`
  /// bytes. Must be called before start().
  void reserve_for_journal(std::uint64_t budget) {
    keep_free_env_.reserve([this, budget] { return budget - std::min(budget, journal_.bytes()); });
  }
  /// Sets HistoryOptions::redact for all future records, and for existing records that the thread
  /// has not read yet. Called on the main thread.
  void redact(std::vector<std::string> globs);

  /// Returns the queue of administrative commands. Called on the main thread.
  [[nodiscard]] HistoryCommandQueue& commands() noexcept { return commands_; }

  /// Returns false if callers should not wait for the history, because it is suspended, failing,
  /// disabled or has been stalled for a long time. Called on the main thread, after start().
  [[nodiscard]] bool is_progressing();

  // The following accessors may be called on any thread.
  [[nodiscard]] Seq durable_seq() const noexcept {
    return durable_seq_.load(std::memory_order_relaxed);
  }
  /// Returns true while the history cannot be written.
  [[nodiscard]] bool failing() const noexcept {
    return state() == State::kFailing || state() == State::kSuspended;
  }
  /// Returns true while failing() is caused by low disk space. The journal need not retain records
  /// for a suspended history: a single gap commit covers them once space is available again.
  [[nodiscard]] bool suspended() const noexcept { return state() == State::kSuspended; }
  /// Returns true if the history is disabled because it crashed the daemon three times in a row.
  [[nodiscard]] bool disabled() const noexcept { return state() == State::kDisabled; }
  [[nodiscard]] store::HistoryStats stats() const;

 private:
  enum class State : std::uint8_t { kWriting, kFailing, kSuspended, kDisabled };
  /// The outcome of reading a batch of journal records.
  enum class BatchResult : std::uint8_t {
    kMore,  ///< More records may be available.
    kEnd,   ///< All durable records have been read.
    kGap,   ///< The next records cannot be committed individually; see handle_gap().
  };
  struct Gap {
    std::string_view reason;
    std::uint64_t records = 0;  ///< Number of records that have no commit.
  };

  [[nodiscard]] State state() const noexcept { return state_.load(std::memory_order_relaxed); }
  void run();
  void open_crash_counter();
  void set_crash_position(Seq seq) noexcept;
  [[nodiscard]] unsigned crashes_at(Seq seq) const noexcept;
  /// If the thread has crashed too often at `seq`, disables the history, blocks until shutdown and
  /// returns true. Otherwise returns false immediately.
  [[nodiscard]] bool disable_if_crash_looping(Seq seq);

  // Unless documented otherwise, the functions below that return bool return false after an error.
  // The error has already been logged, and the repository must be reopened.

  /// Opens the repository and follows the journal until the daemon stops.
  bool run_writer();
  /// The thread's main loop: passes new journal records to `writer` and publishes the commits.
  bool follow(store::HistoryWriter& writer);
  /// Passes up to 512 records from `tail` to the writer.
  Result<BatchResult> read_records(store::HistoryWriter& writer, store::JournalTail& tail,
                                   PublishScheduler& scheduler);
  /// Publishes the added records if publication is due. `is_final` means that the thread is about
  /// to exit.
  bool publish_if_due(store::HistoryWriter& writer, BatchResult batch_result, bool is_final,
                      PublishScheduler& scheduler);
  bool publish(store::HistoryWriter& writer);
  /// If a crash lost an aggregate commit (the combined changes of over-quota guests), pins the
  /// current tree and writes it as a snapshot once `tail` has reached that tree's sequence number.
  bool recover_lost_aggregate(store::HistoryWriter& writer, const store::JournalTail& tail,
                              PublishScheduler& scheduler);
  /// Passes the patterns from the latest redact() call to the writer. Must be called before adding
  /// each record or tree.
  void update_redaction_rules(store::HistoryWriter& writer);
  /// Runs one maintenance step while the writer is idle. Returns true if more work remains.
  Result<bool> maintain(store::HistoryWriter& writer);
  /// Writes one commit in place of the records starting at the position of `tail`. The commit holds
  /// the empty tree if a later boot started with one, and the current tree otherwise.
  bool handle_gap(store::HistoryWriter& writer, const store::JournalTail& tail);
  bool write_reset_commit(store::HistoryWriter& writer, Seq from, Seq reset_seq);
  bool write_gap_commit(store::HistoryWriter& writer, Seq from);
  [[nodiscard]] Gap explain_gap(Seq from, std::uint64_t missing) const;

  /// Replaces `pinned_snapshot_` with the main thread's newest durable tree. Returns false if the
  /// thread must exit.
  bool pin_tree();
  void unpin_tree();
  /// Logs quota warnings and passes the writer's progress and statistics to the main thread.
  void report_progress(store::HistoryWriter& writer);
  void clear_failure();
  /// Handles a writer error, logging only the first of a series. Always returns false.
  bool fail(const Error& error);
  /// Returns how many more bytes must be freed before the history can resume. Resuming needs twice
  /// the keep-free amount plus space for a full tree.
  std::uint64_t space_shortfall();
  void suspend(std::uint64_t shortfall);
  [[nodiscard]] bool is_stopping() const;
  /// Returns true if a twentieth of the stop() timeout has elapsed and many records are still
  /// unread.
  [[nodiscard]] bool is_too_far_behind(const store::JournalTail& tail) const;
  /// Sleeps for the given time. Returns false immediately if the daemon is stopping.
  bool sleep(std::int64_t milliseconds);
  /// Sleeps until the next journal poll, a publish request or shutdown.
  void wait_for_records(const PublishScheduler& scheduler);
  /// Forwards a pending publish_soon() request to `scheduler`.
  void forward_publish_request(PublishScheduler& scheduler);

  Env& env_;
  KeepFreeEnv keep_free_env_;  ///< Enforces keep-free; used for all history writes.
  const store::Journal& journal_;
  Hooks hooks_;
  std::string crash_count_file_;
  std::thread thread_;
  std::atomic<Seq> durable_seq_{0};
  std::atomic<State> state_{State::kWriting};
  std::atomic<bool> redact_changed_{false};  ///< The writer does not have the new rules yet.
  std::atomic<bool> stopping_{false};        ///< Set while holding mutex_.
  std::atomic<bool> finished_{false};
  HistoryCommandQueue commands_;
  std::atomic<bool> aborted_{false};  ///< Exit at the next record without publishing.

  // Main thread only; used by is_progressing().
  Seq last_seen_seq_ = 0;  ///< durable_seq() at the previous call.
  std::chrono::steady_clock::time_point last_progress_at_;

  // History thread only.
  store::HistoryOptions options_;
  store::PermTable perms_;
  HistoryStartInfo start_info_;
  std::unique_ptr<HistoryCrashCounter> crash_counter_;  ///< Null if crash counting is disabled.
  /// The history was rewritten, so reopen the writer without the retry delay.
  bool reopen_immediately_ = false;
  /// If not empty, the reason for replacing the next records with a gap commit.
  std::string_view skip_reason_;
  /// The journal's last durable record when the latest suspension ended.
  Seq suspended_until_seq_ = 0;
  std::optional<HistorySnapshot> pinned_snapshot_;  ///< Pinned until unpin_tree().

  mutable std::mutex mutex_;
  std::condition_variable wake_;
  // guarded by mutex_; see is_too_far_behind()
  std::chrono::steady_clock::time_point backlog_deadline_;
  bool publish_requested_ = false;                   // guarded by mutex_; set by publish_soon()
  std::optional<HistorySnapshot> pending_snapshot_;  // guarded by mutex_
  std::vector<std::string> redaction_rules_;         // guarded by mutex_
  store::HistoryStats stats_;                        // guarded by mutex_
};

}  // namespace vxs::daemon
