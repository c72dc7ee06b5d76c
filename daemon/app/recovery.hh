// Recovers the state that a daemon begins with: from journal and checkpoints, or from Git if they
// are lost (docs/architecture.md, "Checkpoints and recovery").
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
  /// True if connections of the process before can go on: this is the state that they know.
  bool is_known_to_clients = false;
  /// The events of the newest records, for connections that go on. Null if none go on.
  std::unique_ptr<ReplayedEvents> events;
  RingBeginnings ring_beginnings;
  /// False: history is switched off, or cannot go on from this state.
  bool writes_history = false;
  HistoryBeginning history;
  store::HistoryMark history_mark;  ///< for the StartRecord and the checkpoints of this run
};

/// One start's. Numbers are never given out twice, whatever was lost.
class Recovery {
 public:
  /// All of them outlive the recovered state.
  struct World {
    const config::Config& config;
    store::Env& env;
    store::PermTable& perms;
    store::TreeStats& stats;
    Clock& clock;
    const Sessions& sessions;
    UpdateStart& update;
    std::function<void()> on_safe;  ///< open_journal()
  };
  Recovery(World world, store::JournalOptions options)
      : world_(std::move(world)), options_(std::move(options)) {}

  /// Once. Errors: a sentence for the operator. A damaged journal is none: its state is served
  /// without writes.
  [[nodiscard]] process::StartResult<RecoveredState> run();

 private:
  process::StartResult<void> open_journal();
  [[nodiscard]] std::string_view after_moving_away() const;
  /// Nothing: the history cannot be read.
  [[nodiscard]] std::optional<HistoryLine> compare_with_history();
  /// The state stays, and history goes on from it.
  process::StartResult<void> leave_history_behind();
  process::StartResult<void> recover_from_history();
  /// Leaves a checkpoint for open_journal(), or a journal that refuses writes.
  void take_tree_from_history(const store::OlderState& older);
  /// For --on-reboot reset: only the numbers go on.
  void begin_above_history();
  [[nodiscard]] bool history_is_of_this_boot() const;
  void go_on_without_history(std::string_view state, std::string_view error);
  void refuse_writes(Seq seq, store::Tree tree, const store::IoError& error);
  [[nodiscard]] store::IoResult<void> write_checkpoint(Seq seq, const store::Tree& tree,
                                                       const store::HistoryMark& mark) const;
  [[nodiscard]] auto newest_in_history() const {
    return store::newest_history_seq(world_.env, world_.config.history_dir());
  }
  /// Why the state is looked for in Git.
  [[nodiscard]] std::string_view what_is_lost() const noexcept {
    return state_.report.fresh ? "no journal or checkpoint found"
                               : "the journal is missing the latest records";
  }

  World world_;
  store::JournalOptions options_;
  RecoveredState state_;
  bool is_from_history_ = false;  ///< the tree is the one in Git
  bool is_renumbered_ = false;    ///< the state got new numbers, above those in Git
};

}  // namespace vxs::daemon
