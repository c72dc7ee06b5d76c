// Recovers the store at start-up from the journal and checkpoints, or from the Git history if those
// are lost (docs/explanation/architecture.md, "Checkpoints and recovery").
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string_view>

#include "daemon/config/config.hh"
#include "daemon/history/history_process.hh"
#include "daemon/process/instance.hh"
#include "daemon/recovery/history_continuity.hh"
#include "daemon/recovery/shutdown_marker.hh"
#include "daemon/server/common/clock.hh"
#include "daemon/server/watches/replayed_events.hh"
#include "daemon/transport/ring_resets.hh"
#include "daemon/transport/sessions.hh"
#include "daemon/update/update_start.hh"
#include "store/base/env.hh"
#include "store/base/result.hh"
#include "store/journal/journal.hh"
#include "store/journal/writer/open_journal.hh"
#include "transactions/head.hh"

namespace vxs::daemon {

struct RecoveredState {
  std::unique_ptr<store::Journal> journal;
  std::unique_ptr<transactions::Head> head;
  store::RecoveryReport report;
  /// True if this is the state that the previous daemon's clients last saw, so that their
  /// connections can be resumed.
  bool can_resume_connections = false;
  /// Watch events of the most recent records, for resumed connections. Null if there are no
  /// connections to resume.
  std::unique_ptr<ReplayedEvents> events;
  RingResets ring_resets;
  /// False if history is disabled or cannot be continued from this state.
  bool writes_history = false;
  history::HistoryStartInfo history;
  store::HistoryMark history_mark;  ///< stored in this run's StartRecord and checkpoints
  bool is_from_history = false;     ///< the tree was restored from the history
};

/// Returns the journal's options for this start.
[[nodiscard]] store::JournalOptions journal_options(const config::Config& config, bool has_xen);

/// Recovers the store for one start of the daemon. Even if data was lost, the recovered store never
/// reuses a sequence number.
class Recovery {
 public:
  /// The referenced objects must outlive the recovered state.
  struct Dependencies {
    const config::Config& config;
    Env& env;
    const process::Instance& instance;
    std::string shutdown_directory;  ///< holds the ShutdownMarker
    bool is_journal_incomplete;      ///< the files in its overflow area were lost
    bool has_xen;
    const history::HistoryProgram& history_program;
    store::PermTable& perms;
    store::TreeStats& stats;
    Clock& clock;
    Sessions& sessions;
    UpdateStart& update;
  };
  Recovery(Dependencies deps, store::JournalOptions options)
      : deps_(std::move(deps)), options_(std::move(options)) {}

  /// Call at most once. On failure, returns a message for the administrator. A damaged journal is
  /// normally not a failure: its last intact state is served read-only.
  [[nodiscard]] Result<RecoveredState> run();

 private:
  Result<void> open_journal();
  [[nodiscard]] std::string_view describe_restart_without_journal() const;
  /// Returns true if the preserved sessions show that the journal has every acknowledged change.
  [[nodiscard]] bool is_confirmed_by_sessions() const;
  /// Returns nullopt if the history cannot be read or trusted.
  [[nodiscard]] std::optional<HistoryContinuity> compare_with_history();
  /// Keeps the journal's state and continues a diverged history from it.
  Result<void> continue_diverged_history();
  [[nodiscard]] Result<void> renumber(Seq seq);
  Result<void> recover_from_history();
  void remove_journal_files(bool with_checkpoints);
  /// Loads the tree from the history and writes it as a checkpoint for open_journal(). If that
  /// write fails, installs a read-only journal instead.
  void restore_tree_from_history(const history::Snapshot& older);
  /// Keeps `older` because the tree in the history is unreadable, and numbers it above the history,
  /// which can then continue from it.
  void continue_above_history(const history::Snapshot& older, std::string_view error);
  /// For --on-reboot reset: starts with an empty store, whose sequence numbers continue above the
  /// last sequence number in the history.
  void start_empty_after_history();
  /// Returns true if the history holds the store of this boot, and no other daemon has served it
  /// since.
  [[nodiscard]] bool history_is_current() const;
  /// Returns true if the previous run ended with a clean stop in this boot. A handover is not one.
  [[nodiscard]] bool follows_stop() const;
  /// Returns true if a store has already been served since the host booted.
  [[nodiscard]] bool had_store_in_this_boot() const;
  /// Leaves a record for `vxs status` if running guests may have lost their state.
  void report_loss() const;
  /// Returns true if the host has rebooted, and the history has every record of the previous boot.
  [[nodiscard]] bool is_clean_reboot() const;
  /// Determines why the history may lack records of earlier runs.
  void set_gap_cause();
  void continue_without_history(std::string_view fallback, std::string_view error);
  void enter_read_only_mode(Seq seq, store::Tree tree, const Error& error);
  [[nodiscard]] Result<void> write_checkpoint(Seq seq, const store::Tree& tree,
                                              const store::HistoryMark& mark) const;
  /// Queries the history only once, because each query starts a process.
  [[nodiscard]] const Result<Seq>& last_history_seq() const;
  /// Describes why the state has to be recovered from the history, for log messages.
  [[nodiscard]] std::string_view describe_loss() const noexcept {
    return state_.report.is_fresh ? "no journal or checkpoint found"
                                  : "the journal is missing the latest records";
  }

  Dependencies deps_;
  store::JournalOptions options_;
  RecoveredState state_;
  std::optional<ShutdownMarker> shutdown_marker_;  ///< left by the previous run
  mutable std::optional<Result<Seq>> last_history_seq_;
  bool found_current_journal_ = false;  ///< this start found a journal of this boot
  bool may_discard_journal_ = deps_.is_journal_incomplete;
  bool is_renumbered_ = false;  ///< the state was renumbered to follow the history's last record
  /// The output of every record has been published, so the connections survive a renumbering.
  bool are_sessions_current_ = false;
};

}  // namespace vxs::daemon
