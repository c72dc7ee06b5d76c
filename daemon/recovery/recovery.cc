#include "daemon/recovery/recovery.hh"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "daemon/config/salvage.hh"
#include "daemon/logging/spdlog.hh"
#include "daemon/process/crash_record.hh"
#include "daemon/process/host_info.hh"
#include "daemon/server/initial_tree.hh"
#include "daemon/update/inherited_files.hh"
#include "store/base/byte_size.hh"
#include "store/base/plural.hh"
#include "store/base/result.hh"
#include "store/journal/checkpoint/checkpoint.hh"
#include "store/journal/format/segment_format.hh"
#include "store/journal/writer/open_journal.hh"
#include "store/state/seq_jump.hh"

namespace vxs::daemon {
namespace {

/// Maximum segment size if the journal is replicated.
constexpr std::uint64_t kReplicatedSegmentBytes = 1U << 20;
/// The longest that preserved clients wait for the history.
constexpr std::chrono::seconds kRestartQueryTimeout{2};

}  // namespace

store::JournalOptions journal_options(const config::Config& config, bool has_xen) {
  store::JournalOptions options;
  options.directory = config.journal_dir;
  options.needs_quorum = config.ha_store;
  options.budget_bytes = config.journal_max_bytes;
  // A segment counts at its full size as soon as it is created. Scale segments down with the size
  // limit, or the first segment alone would make the journal appear full.
  options.segment_bytes = std::min(options.segment_bytes, config.journal_max_bytes / 16);
  // The replicator stores whole segments in etcd, so keep them small.
  if (config.ha_store)
    options.segment_bytes = std::min(options.segment_bytes, kReplicatedSegmentBytes);
  options.boot_id = boot_id();
  options.restore_on_reboot = config.restore_on_reboot(has_xen);
  return options;
}

Result<RecoveredState> Recovery::run() {
  state_.writes_history = deps_.config.history_enabled;
  if (const auto& lock = deps_.instance.state_lock(); !lock && state_.writes_history) {
    state_.writes_history = false;
    if (lock.error().code != ETIMEDOUT)
      spdlog::error("{}; history is disabled until the next reload", lock.error().text());
  }
  if (deps_.is_journal_incomplete) {
    spdlog::error(
        "the previous supervisor held a part of the journal in memory, because the file system of "
        "{} "
        "was full. Changes in that part are lost unless the history has them",
        options_.directory);
  }
  VXS_TRY(open_journal());
  found_current_journal_ = !state_.report.is_fresh && !state_.report.from_other_boot;
  const bool is_hot_swap =
      state_.report.is_imported && state_.report.last_seq == state_.report.checkpoint_seq;
  // A restarted daemon must not wait for the state directory.
  if (!deps_.instance.is_state_inherited() || is_hot_swap) {
    shutdown_marker_ = ShutdownMarker::take(deps_.env, deps_.shutdown_directory);
  }
  if (state_.journal->last_seq() < deps_.config.min_seq) {
    VXS_TRY(renumber(deps_.config.min_seq));
    VXS_TRY(open_journal());
  }
  // An invalid configuration may lack the history's limits and redaction rules. The history is then
  // only read, if the state or its sequence numbers may have to come from there.
  const bool is_history_read_only = config::fault_of(deps_.config.files).has_value();
  if (is_history_read_only && is_confirmed_by_sessions()) state_.writes_history = false;
  auto continuity = compare_with_history();
  if (continuity == HistoryContinuity::kAhead && deps_.config.ha_store) {
    // This host was the leader in an earlier term, and other hosts may have changed the store
    // since. The state must therefore come from the quorum, never from the local history.
    const Seq history_seq = VXS_TRY(last_history_seq());
    state_.history = {.resync_from = history_seq + 1};
    continuity = history_seq == 0 ? HistoryContinuity::kContinuous : HistoryContinuity::kDiverged;
  }
  if (continuity == HistoryContinuity::kDiverged && !is_history_read_only)
    VXS_TRY(continue_diverged_history());
  if (continuity == HistoryContinuity::kAhead) VXS_TRY(recover_from_history());
  if (is_history_read_only) state_.writes_history = false;

  const store::RecoveryReport& report = state_.report;
  const Seq journal_seq = state_.journal->last_seq();
  state_.history_mark = state_.writes_history
                            ? mark_with_history(report.history, continuity, journal_seq)
                            : mark_without_history(report.history, journal_seq);
  state_.can_resume_connections = !report.is_fresh && !state_.is_from_history &&
                                  (!is_renumbered_ || are_sessions_current_) &&
                                  !state_.journal->damaged();
  if (report.is_imported && report.last_seq == report.checkpoint_seq && !state_.is_from_history) {
    state_.history.imported_seq = report.checkpoint_seq;
  }
  set_gap_cause();
  if (deps_.has_xen) report_loss();
  for (const auto& note : report.notes) spdlog::warn("recovery: {}", note);
  // This is only a warning, because oxenstored also leaves a dump behind after a clean shutdown.
  for (const std::string& dump_file : {swap::stream_path(), swap::dump_path()}) {
    if (!report.is_fresh || !deps_.env.exists(dump_file)) continue;
    spdlog::warn(
        "starting with an empty store, but {} contains the previous daemon's state. To load it, "
        "run 'vxs stop' and 'vxs import --replace'",
        dump_file);
  }
  if (report.is_fresh && !state_.is_from_history) {
    spdlog::info("created a new store");
    return std::move(state_);
  }
  spdlog::info("recovered {} at #{} (checkpoint #{}, {} replayed, {} truncated)",
               plural(state_.head->tree().node_count(), "node"), report.last_seq,
               report.checkpoint_seq, plural(report.records_replayed, "record"),
               format_size(report.bytes_truncated));
  return std::move(state_);
}

Result<void> Recovery::open_journal() {
  store::Tree tree = initial_tree(deps_.stats, deps_.perms, deps_.config.control_domid);
  state_.report = {};
  store::ReplayHook replay;
  if (deps_.sessions.restarts() != 0) {
    const Seq published = deps_.sessions.published_seq();
    state_.events = std::make_unique<ReplayedEvents>(deps_.config.control_domid);
    state_.ring_resets = {};
    replay.from = published;
    replay.on_record = [this, published](const store::ReplayedRecord& record) {
      // If nothing was ever published to the session area, the area is new, and has no clients for
      // these records to affect. Otherwise the records are those of one loop iteration.
      if (published != 0) {
        state_.events->add(record);
        state_.ring_resets.add(record);
      }
      deps_.sessions.end_replay();
    };
    // In an HA store, the record may already be in etcd.
    if (!deps_.config.ha_store) {
      replay.may_apply = [this](store::RequestId id) { return deps_.sessions.begin_replay(id); };
    }
  }
  const bool on_trial = deps_.update.on_trial();
  if (on_trial) {
    replay.confirm = [this](const store::Tree& recovered_tree,
                            const store::RecoveryReport& report) {
      return deps_.update.confirm(recovered_tree, report);
    };
  }
  auto journal = store::open_journal(deps_.env, options_, deps_.perms, tree, state_.report, replay);
  if (!journal) {
    const bool is_damaged = journal.error().kind == Error::Kind::kDamaged;
    if (is_damaged && std::exchange(may_discard_journal_, false)) {
      remove_journal_files(true);
      return open_journal();
    }
    // In an HA store, serving the state from before the damage would return stale data.
    const bool allow_partial_state = !deps_.config.ha_store;
    if (!is_damaged || !allow_partial_state || options_.accept_damage || deps_.update.on_trial()) {
      return rejected(journal.error().message, journal.error().hint);
    }
    options_.accept_damage = true;
    return open_journal();
  }
  state_.journal = std::move(*journal);
  state_.head = std::make_unique<transactions::Head>(deps_.stats, deps_.perms, std::move(tree),
                                                     state_.journal->last_seq());
  if (!state_.report.damage.empty()) {
    spdlog::error(
        "THE JOURNAL IS DAMAGED: {}. Serving the last intact state (#{}) read-only; writes fail "
        "with EIO and {} is left unchanged. Run 'vxs fsck' for details. To recover, move that "
        "directory away and restart: {}",
        state_.report.damage, state_.report.last_seq, options_.directory,
        describe_restart_without_journal());
  }
  return {};
}

/// Describes what a restart will do once the damaged journal directory has been moved away.
std::string_view Recovery::describe_restart_without_journal() const {
  if (!state_.writes_history || !deps_.history_program.may_have_repository()) {
    return "the store will start empty because there is no history to restore it from, so save any "
           "data you need first";
  }
  if (!options_.restore_on_reboot) {
    return "the store will start empty, or from the history with --on-reboot restore or "
           "if a clean stop finds the history complete";
  }
  return "the state will be restored from the history";
}

bool Recovery::is_confirmed_by_sessions() const {
  const Seq published = deps_.sessions.published_seq();
  return published != 0 && published <= state_.journal->last_seq() && !deps_.config.ha_store;
}

/// Returns kAhead if the state must be restored from the history. That is the case if there is no
/// journal or checkpoint, or if they end before the history does (if files were lost). Every change
/// in the history was acknowledged to a client.
std::optional<HistoryContinuity> Recovery::compare_with_history() {
  const store::RecoveryReport& report = state_.report;
  if (!state_.writes_history || !report.damage.empty()) return HistoryContinuity::kContinuous;
  if (report.is_fresh) {
    return deps_.history_program.may_have_repository() ? HistoryContinuity::kAhead
                                                       : HistoryContinuity::kContinuous;
  }
  const Seq journal_seq = state_.journal->last_seq();
  if (is_confirmed_by_sessions()) {
    // Clients are waiting, and the history's file system may not be responding. The previous daemon
    // has already compared the two, and the history process refuses a repository that is ahead.
    if (report.history == store::HistoryMark{}) {
      state_.history.restored_seq = report.checkpoint_seq;
      return HistoryContinuity::kContinuous;
    }
    last_history_seq_ = deps_.history_program.newest_seq_within(kRestartQueryTimeout);
  }
  const auto& history_seq = last_history_seq();
  if (!history_seq) {
    // The history contains only durable records, so it can be ahead of the journal only if the
    // journal has lost some. If that is possible, disable history for this run, so that the next
    // start does not mistake the history for newer than the changes made from now on.
    const bool journal_is_complete = deps_.config.ha_store || !report.from_other_boot;
    if (journal_is_complete && report.history == store::HistoryMark{}) return std::nullopt;
    state_.writes_history = false;
    spdlog::error(
        "cannot read the history in {} ({}), which may be ahead of the journal; history is "
        "disabled. Fix the error or move it away, then reload vxenstored",
        deps_.config.history_dir(), history_seq.error().text());
    return std::nullopt;
  }
  // Detect a previous daemon that restored the state from the history but crashed before it could
  // record that in a commit. The checkpoint is then still the one that restore_tree_from_history()
  // wrote.
  if (!deps_.config.ha_store && *history_seq != 0 &&
      store::seq_distance(*history_seq, report.checkpoint_seq).has_jump &&
      report.checkpoint_seq <= *history_seq + store::kSeqJump) {
    state_.history.restored_seq = report.checkpoint_seq;
  }
  const HistoryContinuity continuity = check_continuity(report.history, *history_seq, journal_seq);
  if (continuity == HistoryContinuity::kAhead) {
    // The history is foreign or forged. Restoring it would let the history process choose the
    // contents of the store.
    if (is_confirmed_by_sessions()) {
      state_.writes_history = false;
      spdlog::error(
          "the history in {} ends at #{}, but the journal is complete and ends at #{}; keeping the "
          "state. History is disabled. To enable it, move the repository aside and reload "
          "vxenstored",
          deps_.config.history_dir(), *history_seq, journal_seq);
      return std::nullopt;
    }
    spdlog::warn("the journal and checkpoints end at #{}, but the history ends at #{}", journal_seq,
                 *history_seq);
  }
  if (continuity == HistoryContinuity::kDiverged) {
    state_.history = {.resync_from = *history_seq + 1};
  }
  return continuity;
}

/// Closes the journal, and saves its state as a checkpoint with the sequence number `seq`.
Result<void> Recovery::renumber(Seq seq) {
  const store::Tree tree = state_.head->tree();
  state_.journal.reset();
  auto written = write_checkpoint(seq, tree, state_.report.history);
  state_.head.reset();
  is_renumbered_ = written.has_value();
  return written;
}

Result<void> Recovery::continue_diverged_history() {
  const Seq journal_seq = state_.journal->last_seq();
  const Seq history_seq = state_.history.resync_from - 1;
  are_sessions_current_ =
      is_confirmed_by_sessions() && deps_.sessions.published_seq() == journal_seq;
  if (history_seq >= journal_seq && is_confirmed_by_sessions() && !are_sessions_current_ &&
      deps_.sessions.open_count() != 0) {
    // Renumbering would discard the records whose replies and events the clients still need.
    state_.writes_history = false;
    spdlog::error(
        "history is disabled until the next reload, because a crash interrupted requests");
    return {};
  }
  spdlog::warn(
      "the history (at #{}) has diverged from the current state (at #{}), which was written with "
      "history disabled; keeping the state and continuing the history from it",
      history_seq, journal_seq);
  if (history_seq < journal_seq) return {};
  if (const auto written = renumber(history_seq + store::kSeqJump); !written) {
    spdlog::error(
        "history is disabled until the next reload: cannot write a checkpoint with a sequence "
        "number beyond the history ({})",
        written.error().text());
    state_.writes_history = false;
  }
  return open_journal();
}

Result<void> Recovery::recover_from_history() {
  const history::Snapshot older{.tree = state_.head->tree(), .seq = state_.journal->last_seq()};
  state_.journal.reset();
  state_.head.reset();
  const store::RecoveryReport& report = state_.report;
  const bool is_outdated = report.from_other_boot || (report.is_fresh && !history_is_current());
  // Reopening the empty journal that this start has just created would count as a restart.
  if (report.is_fresh && report.start_count == 0) remove_journal_files(false);
  if (is_outdated && !options_.restore_on_reboot) {
    start_empty_after_history();
  } else {
    restore_tree_from_history(older);
  }
  if (state_.journal) return {};
  VXS_TRY(open_journal());
  state_.report.is_fresh =
      !options_.restore_on_reboot && !state_.is_from_history && !is_renumbered_;
  return {};
}

void Recovery::remove_journal_files(bool with_checkpoints) {
  const auto names = deps_.env.list_directory(options_.directory);
  if (!names) return;
  for (const std::string& name : *names) {
    if (store::parse_segment_name(name) || (with_checkpoints && store::parse_checkpoint_name(name)))
      (void)deps_.env.remove_file(options_.directory + '/' + name);
  }
}

void Recovery::restore_tree_from_history(const history::Snapshot& older) {
  auto restored = deps_.history_program.restore(older, deps_.stats, deps_.perms);
  if (!restored) return continue_above_history(older, restored.error().text());
  spdlog::warn(
      "{}: restored nodes and permissions from the latest commit in {}; generations start at {}",
      describe_loss(), deps_.config.history_dir(), restored->seq);
  state_.is_from_history = true;
  state_.history.restored_seq = restored->seq;
  state_.history.is_clean_restore = is_clean_reboot();
  const auto written = write_checkpoint(restored->seq, restored->tree, {});
  if (!written) enter_read_only_mode(restored->seq, std::move(restored->tree), written.error());
}

const Result<Seq>& Recovery::last_history_seq() const {
  if (!last_history_seq_) last_history_seq_ = deps_.history_program.newest_seq();
  return *last_history_seq_;
}

void Recovery::continue_above_history(const history::Snapshot& older, std::string_view error) {
  const bool is_fresh = state_.report.is_fresh;
  const std::string_view fallback =
      is_fresh ? "starting with an empty store" : "using the older state from the journal";
  const Seq history_seq = last_history_seq().value_or(0);
  if (history_seq == 0) return continue_without_history(fallback, error);
  if (is_fresh) {
    options_.reset_above = history_seq + store::kSeqJump;
  } else {
    is_renumbered_ = write_checkpoint(history_seq + store::kSeqJump, older.tree, {}).has_value();
    if (!is_renumbered_) return continue_without_history(fallback, error);
  }
  spdlog::error("{}, and the tree cannot be restored from the history in {} ({}): {}",
                describe_loss(), deps_.config.history_dir(), error, fallback);
}

bool Recovery::follows_stop() const {
  return shutdown_marker_ && shutdown_marker_->boot_id == options_.boot_id;
}

bool Recovery::history_is_current() const {
  const Seq history_seq = last_history_seq().value_or(0);
  if (history_seq == 0) return false;
  if (follows_stop()) {
    if (shutdown_marker_->last_seq != 0) return shutdown_marker_->last_seq == history_seq;
    return shutdown_marker_->gap_cause != store::LossCause::kDisabled &&
           deps_.history_program.newest_boot_id() == options_.boot_id;
  }
  // The supervisor holds the sessions in memory, so they do not survive a reboot. Even if they
  // exist, the history may not have recorded the last reset yet. It then has another boot ID, or
  // ends far below the sequence number of the sessions.
  const Seq published = deps_.sessions.published_seq();
  return (published != 0 || deps_.is_journal_incomplete) &&
         !store::seq_distance(history_seq, published).has_jump &&
         deps_.history_program.newest_boot_id().value_or(options_.boot_id) == options_.boot_id;
}

bool Recovery::had_store_in_this_boot() const {
  // A handover leaves an empty checkpoint. A first start that crashed leaves none.
  if (found_current_journal_) return state_.report.checkpoint_seq != 0;
  if (deps_.sessions.published_seq() != 0 || deps_.env.exists(swap::stream_path())) return true;
  if (shutdown_marker_) return follows_stop();
  return last_history_seq_ && last_history_seq_->value_or(0) != 0 &&
         deps_.history_program.newest_boot_id() == options_.boot_id;
}

void Recovery::report_loss() const {
  const bool is_empty = state_.head->tree().node_count() == 1;
  if (!(is_empty || state_.is_from_history) || !had_store_in_this_boot()) return;
  spdlog::error("the store was lost while the host was running; see 'vxs status'");
  const auto recorded =
      process::record_loss(deps_.config.socket_path,
                           is_empty ? process::kEmptyStoreCause : process::kRestoredStoreCause);
  if (!recorded) spdlog::warn("{}", recorded.error().text());
}

bool Recovery::is_clean_reboot() const {
  return shutdown_marker_ && shutdown_marker_->boot_id != options_.boot_id &&
         last_history_seq() == shutdown_marker_->last_seq;
}

void Recovery::set_gap_cause() {
  using enum store::LossCause;
  const Seq journal_seq = state_.journal->last_seq();
  const auto set = [this](store::LossCause cause, Seq until) {
    state_.history.gap_cause = cause;
    state_.history.gap_cause_until = until;
  };
  if (state_.report.history.disabled) return set(kDisabled, journal_seq);
  if (deps_.config.ha_store)
    return set(deps_.sessions.published_seq() == 0 ? kOtherLeader : kUnknown, journal_seq);
  if (!shutdown_marker_) return;
  if (shutdown_marker_->last_seq == 0) return set(shutdown_marker_->gap_cause, journal_seq);
  if (deps_.config.history_storage != config::HistoryStorage::kMemory)
    set(kReplaced, std::min(shutdown_marker_->last_seq, journal_seq));
}

/// No commit is written here: the history writer detects the reset from this run's StartRecord.
void Recovery::start_empty_after_history() {
  const auto& history_seq = last_history_seq();
  if (!history_seq) {
    continue_without_history("starting with an empty store", history_seq.error().text());
  } else if (*history_seq != 0) {
    options_.reset_above = *history_seq + (is_clean_reboot() ? 0 : store::kSeqJump);
    spdlog::info("{}: starting with an empty store; the previous state remains in {}",
                 is_clean_reboot() ? "first start since the host booted" : describe_loss(),
                 deps_.config.history_dir());
  }
}

/// Disables history for this run, because the highest sequence number in the history is unknown.
/// The resulting HistoryMark ensures that a later start that can read the history does not treat it
/// as newer than the state, even if the history has higher sequence numbers.
void Recovery::continue_without_history(std::string_view fallback, std::string_view error) {
  const auto& history_seq = last_history_seq();
  if (history_seq && *history_seq == 0) return;  // the history is merely empty
  state_.writes_history = false;
  spdlog::error(
      "{}, and the history in {} is unreadable ({}): {}; history is disabled. "
      "Fix the error or move it away, then reload vxenstored",
      describe_loss(), deps_.config.history_dir(), error, fallback);
}

/// Serves the restored tree read-only. Accepting writes on top of the journal's older state or an
/// empty one is not safe, because the next start would then not recover the acknowledged changes
/// that exist only in the history.
void Recovery::enter_read_only_mode(Seq seq, store::Tree tree, const Error& error) {
  store::RecoveryReport& report = state_.report;
  report.damage = fmt::format("cannot write the state restored from the history to {} ({})",
                              options_.directory, error.text());
  report.is_fresh = false;
  report.last_seq = seq;
  spdlog::error("READ-ONLY: {}. Writes fail until the daemon is restarted with enough free space",
                report.damage);
  state_.journal = store::make_read_only_journal(deps_.env, options_, seq,
                                                 {Error::Kind::kIo, error.code, report.damage});
  state_.head =
      std::make_unique<transactions::Head>(deps_.stats, deps_.perms, std::move(tree), seq);
}

Result<void> Recovery::write_checkpoint(Seq seq, const store::Tree& tree,
                                        const store::HistoryMark& mark) const {
  const store::CheckpointMeta meta{.seq = seq,
                                   .time_us = deps_.clock.wall_us(),
                                   .boot_id = options_.boot_id,
                                   .start_count = state_.report.start_count,
                                   .last_connection = state_.report.last_connection,
                                   .history = mark};
  return store::write_checkpoint(deps_.env, options_.directory, meta, tree, state_.report.system);
}

}  // namespace vxs::daemon
