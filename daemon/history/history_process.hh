// The daemon's side of the history (docs/explanation/architecture.md, "History"). It runs
// vxenstored-history, gives it access to the journal's segments, and restarts it if it exits or
// hangs. Except in stop(), it never waits for that process, and it leaves all access to the
// repository's file system to it.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <functional>
#include <future>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "daemon/config/config.hh"
#include "daemon/history/command_queue.hh"
#include "daemon/history/history_program.hh"
#include "daemon/history/lag_meter.hh"
#include "daemon/history/protocol/snapshot.hh"
#include "daemon/loop/event_loop.hh"
#include "store/journal/journal.hh"
#include "store/journal/writer/overflow_env.hh"
#include "store/state/loss_cause.hh"

namespace vxs::daemon::history {

namespace pb {
class Report;
class Update;
}  // namespace pb

/// Describes changes that are missing from the repository at start-up for a reason other than lost
/// journal records.
struct HistoryStartInfo {
  /// If the tree may have been restored from this repository, the sequence number that it was
  /// given. It was restored if the repository ends kSeqJump before that number.
  Seq restored_seq = 0;
  /// Non-zero if the history was disabled for a while. The existing commits, which end just before
  /// this sequence number, do not lead to the current state, so a snapshot commit is written next.
  Seq resync_from = 0;
  /// Non-zero if this run starts from a state that was imported from another daemon, with this
  /// sequence number.
  Seq imported_seq = 0;
  /// The tree was restored after a clean reboot, so the repository lacks nothing before it.
  bool is_clean_restore = false;
  /// The cause of any gap that starts at or before `gap_cause_until`. If that is 0, kReplaced means
  /// that the previous run's repository is gone, and that the numbering has restarted.
  store::LossCause gap_cause = store::LossCause::kUnknown;
  Seq gap_cause_until = 0;
};

/// Main thread only.
class HistoryProcess {
 public:
  using Clock = std::chrono::steady_clock;

  /// The referenced objects must outlive the process.
  struct Dependencies {
    /// Changed settings take effect at the next tick(). A removed redaction rule still applies
    /// until the records that precede its removal are in the repository.
    const config::Config& config;
    const HistoryProgram& program;
    const store::OverflowEnv& overflow;
    /// Returns the locked directory that must contain the repository, or -1. If the argument is
    /// true, the last process has found a directory replaced, so check the lock first.
    std::function<Result<int>(bool)> state_directory;
    EventLoop& loop;
    const store::Journal& journal;
    const store::Tree& tree;  ///< The current tree.
    /// Returns the newest durable state. The first call may return the state at
    /// HistoryStartInfo::imported_seq instead.
    std::function<Snapshot()> take_snapshot;
    /// Reports that the history no longer needs the journal records up to this sequence number,
    /// because they are in the repository. settled_seq() may have advanced too.
    std::function<void(Seq)> on_durable;
    /// The process is killed if it is silent for this long although it has records to write. It
    /// counts as stalled after half of this time; a single fsync can take 12 s on a busy disk.
    Clock::duration hang_timeout = std::chrono::seconds(60);
    /// The clock for restarts, hangs and the lag. stop() sleeps, so its timeout is in real time.
    std::function<Clock::time_point()> now = [] { return Clock::now(); };
    bool has_xen = true;  ///< Selects the built-in redaction rules.
  };

  enum class State : std::uint8_t {
    kWriting,
    kFailing,    ///< The repository cannot be written, or the process cannot be started.
    kSuspended,  ///< Disk space is low.
    kCrashing,   ///< The process keeps terminating.
  };
  /// The last report of the process.
  struct Status {
    State state = State::kWriting;
    Seq durable_seq = 0;  ///< The newest record in the repository.
    std::uint64_t commits = 0, packs = 0;
    std::uint64_t file_system_bytes = 0;  ///< Size of the repository's file system.
    std::vector<DomId> over_quota_domains;
    std::optional<std::uint32_t> confinement;  ///< Unknown until the first report.
    std::string user;
  };

  /// The first tick() starts the process.
  HistoryProcess(Dependencies deps, HistoryStartInfo start_info);
  /// Kills the process. The next one continues from the last published record.
  ~HistoryProcess();
  HistoryProcess(const HistoryProcess&) = delete;
  HistoryProcess& operator=(const HistoryProcess&) = delete;

  /// Tells the process about new records and restarts it if necessary. Call it a few times per
  /// second while needs_tick(), and every ten seconds otherwise.
  void tick();
  /// Returns true while a restart, a snapshot, a command or an unsent message is pending.
  [[nodiscard]] bool needs_tick() const;
  /// Call it every ten seconds. Has the waiting records published, but only once a minute while all
  /// of them are guests' own (see is_urgent()), so that a trickle does not wear out the disk.
  void publish_periodically();
  /// Makes the next publish_periodically() publish the currently durable records in any case.
  void end_deferral() { required_seq_ = deps_.journal.durable_seq(); }
  /// Requests that all currently durable records be published promptly.
  void publish_soon();
  /// Like publish_soon(), and also covers the next record, which the reader may be waiting for.
  void publish_for_reader();
  /// While paused, the process publishes and exits, and no new one starts.
  void set_paused(bool is_paused) noexcept { is_paused_ = is_paused; }
  /// Sets the redaction rules that apply in addition to the configured ones.
  void set_shared_rules(std::vector<std::string> rules) { shared_rules_ = std::move(rules); }
  /// See CommandQueue.
  [[nodiscard]] std::uint64_t add_command(std::vector<std::string> args);
  [[nodiscard]] std::string command_status(std::uint64_t id) const { return commands_.status(id); }

  // The steps from which HistoryEnding is built.

  /// See Update.is_ending.
  void begin_ending();
  /// Reverses begin_ending(), request_stop() and stop().
  void cancel_ending();
  /// Returns true if waiting for an ending is useless, because nothing can be written.
  [[nodiscard]] bool cannot_publish() const;
  /// Makes the process publish the durable records, up to `last_seq` if that is given, and exit. If
  /// thousands of records are still unread shortly before `timeout`, it publishes those it has
  /// read.
  void request_stop(std::chrono::milliseconds timeout, std::optional<Seq> last_seq = {});
  /// Returns true if the process has obeyed request_stop(), or if none can run.
  [[nodiscard]] bool has_stopped() const { return is_finished_ || cannot_run(); }
  /// Calls request_stop(), and then `pump` until has_stopped() or `timeout`. Once everything is
  /// published, waits at most `exit_timeout` more.
  void stop(std::chrono::milliseconds timeout, const std::function<void()>& pump,
            std::optional<std::chrono::milliseconds> exit_timeout = {});

  /// Returns false if callers should not wait for the history, because it is not being written or
  /// has been stalled for a long time.
  [[nodiscard]] bool is_progressing() const;
  /// Returns true if the history has stopped advancing although the process has reported no error.
  [[nodiscard]] bool is_stalled() const {
    return status_.state == State::kWriting && is_lagging() && !is_progressing();
  }
  /// Returns the record up to which all are either in the repository or deliberately deferred. The
  /// lag, stalls and hangs concern only later records. It falls back to durable_seq() when the
  /// deferral ends.
  [[nodiscard]] Seq settled_seq() const noexcept {
    return durable_seq() < required_seq_ ? durable_seq() : std::max(durable_seq(), deferred_seq_);
  }
  /// Returns how long the oldest record after settled_seq() has been waiting.
  [[nodiscard]] Clock::duration lag() const { return lag_meter_.lag(settled_seq(), deps_.now()); }
  [[nodiscard]] bool is_lagging() const { return settled_seq() < deps_.journal.durable_seq(); }
  [[nodiscard]] const Status& status() const noexcept { return status_; }
  [[nodiscard]] Seq durable_seq() const noexcept { return status_.durable_seq; }
  /// Returns 0 while no process is running.
  [[nodiscard]] pid_t pid() const;

 private:
  struct Running;

  [[nodiscard]] bool is_connected() const noexcept;
  [[nodiscard]] bool cannot_run() const;
  void start();
  void handle_start_failure(const Error& error);
  /// Kills the process, whose exit tick() then handles.
  void disconnect();
  void handle_exit(Result<int> outcome);

  void receive();
  void handle(const pb::Report& report);
  void handle_progress(const pb::Progress& progress);
  void reply_with_segment(Seq seq);
  void start_snapshot();
  /// Turns a finished snapshot into a reply, and starts one that has been requested.
  void advance_snapshot();
  [[nodiscard]] bool has_awaited_record() const;
  void update_redaction_rules();
  [[nodiscard]] pb::Update make_update() const;
  /// Sends the current state and any pending reply, unless the process already has them. If the
  /// socket is full, a later call tries again.
  void send_update();

  Dependencies deps_;
  HistoryStartInfo start_info_;
  Status status_;
  CommandQueue commands_;
  bool publish_requested_ = false;
  bool urgent_requested_ = false;  ///< See Update.publish_urgent.
  Seq deferred_seq_ = 0;           ///< As reported by the running process.
  Seq required_seq_ = 0;           ///< The records up to this one may not be deferred.
  /// All records before this time have been published, or their publication has been requested.
  Clock::time_point deferral_start_ = deps_.now();
  /// The first record after the last publish_for_reader(), until the process has been told of it.
  std::optional<Seq> awaited_seq_;
  bool is_paused_ = false;
  std::vector<std::string> shared_rules_;
  std::string added_rules_;                    ///< See Follow.added_rules.
  std::vector<std::string> configured_rules_;  ///< Includes the shared rules.
  /// The configured redaction rules, followed by the removed ones that still apply.
  std::vector<std::string> active_rules_;
  Seq rules_changed_seq_ = 0;  ///< The last record that may precede configured_rules_.
  bool is_ending_ = false;
  bool has_final_attempt_failed_ = false;                  ///< As reported by the process.
  std::optional<std::chrono::milliseconds> stop_timeout_;  ///< Set by request_stop().
  std::optional<Seq> stop_seq_;                            ///< Likewise.
  bool is_finished_ = false;  ///< The process has obeyed request_stop().
  Clock::time_point last_progress_at_ = deps_.now();
  LagMeter lag_meter_;

  std::unique_ptr<Running> running_;  ///< Null between processes.
  Clock::time_point restart_at_{};
  /// Weighs the exits since the history last advanced; see handle_exit().
  unsigned failures_ = 0;
  /// Counts consecutive exits and crashes shortly after a start. Progress does not reset it.
  unsigned short_runs_ = 0;
  bool skip_pending_ = false;
  bool start_failed_ = false;
  bool is_directory_suspect_ = false;  ///< See Dependencies::state_directory.

  std::optional<Snapshot> snapshot_;  ///< Read by the thread that produces snapshot_file_.
  std::future<Result<Descriptor>> snapshot_file_;
};

}  // namespace vxs::daemon::history
