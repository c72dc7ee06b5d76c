// Recovers the store at start-up from the journal and checkpoints, or from the Git history if those
// are lost (docs/explanation/architecture.md, "Checkpoints and recovery").
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string_view>

#include "daemon/app/history_line.hh"
#include "daemon/history/history_thread.hh"
#include "daemon/host/config/config.hh"
#include "daemon/host/process/start_error.hh"
#include "daemon/server/clock.hh"
#include "daemon/server/replayed_events.hh"
#include "daemon/transport/ring_beginnings.hh"
#include "daemon/transport/sessions.hh"
#include "daemon/update/update_start.hh"
#include "store/env.hh"
#include "store/history_reader/load_tree.hh"
#include "store/journal/journal.hh"
#include "transactions/head.hh"

namespace vxs::daemon {

struct RecoveredState {
  std::unique_ptr<store::Journal> journal;
  std::unique_ptr<transactions::Head> head;
  store::RecoveryReport report;
  /// True if this is the state that the previous daemon's clients last saw, so that their
  /// connections can be resumed.
  bool is_known_to_clients = false;
  /// Watch events of the most recent records, for resumed connections. Null if there are no
  /// connections to resume.
  std::unique_ptr<ReplayedEvents> events;
  RingBeginnings ring_beginnings;
  /// False if history is disabled or cannot be continued from this state.
  bool writes_history = false;
  HistoryBeginning history;
  store::HistoryMark history_mark;  ///< stored in this run's StartRecord and checkpoints
};

/// Performs the recovery for one start. Sequence numbers are never reused, whatever data was lost.
class Recovery {
 public:
  /// The referenced objects must outlive the recovered state.
  struct World {
    const config::Config& config;
    store::Env& env;
    store::PermTable& perms;
    store::TreeStats& stats;
    Clock& clock;
    const Sessions& sessions;
    UpdateStart& update;
    std::function<void()> on_safe;  ///< passed to store::open_journal()
  };
  Recovery(World world, store::JournalOptions options)
      : world_(std::move(world)), options_(std::move(options)) {}

  /// Call at most once. On failure, returns a message for the administrator. A damaged journal is
  /// normally not a failure: its last intact state is served read-only.
  [[nodiscard]] process::StartResult<RecoveredState> run();

 private:
  process::StartResult<void> open_journal();
  [[nodiscard]] std::string_view after_moving_away() const;
  /// Returns nullopt if the history cannot be read.
  [[nodiscard]] std::optional<HistoryLine> compare_with_history();
  /// Keeps the journal's state and continues a diverged history from it.
  process::StartResult<void> leave_history_behind();
  process::StartResult<void> recover_from_history();
  /// Loads the tree from the history and writes it as a checkpoint for open_journal(). If that
  /// write fails, installs a read-only journal instead.
  void take_tree_from_history(const store::OlderState& older);
  /// For --on-reboot reset: starts with an empty store and sequence numbers above the history's.
  void begin_above_history();
  [[nodiscard]] bool history_is_of_this_boot() const;
  void go_on_without_history(std::string_view state, std::string_view error);
  void refuse_writes(Seq seq, store::Tree tree, const store::IoError& error);
  [[nodiscard]] store::IoResult<void> write_checkpoint(Seq seq, const store::Tree& tree,
                                                       const store::HistoryMark& mark) const;
  [[nodiscard]] auto newest_in_history() const {
    return store::newest_history_seq(world_.env, world_.config.history_dir());
  }
  /// Describes why the state has to be recovered from the history, for log messages.
  [[nodiscard]] std::string_view what_is_lost() const noexcept {
    return state_.report.fresh ? "no journal or checkpoint found"
                               : "the journal is missing the latest records";
  }

  World world_;
  store::JournalOptions options_;
  RecoveredState state_;
  bool is_from_history_ = false;  ///< the tree was restored from the history
  bool is_renumbered_ = false;    ///< the state was given a sequence number above the history's
};

}  // namespace vxs::daemon
