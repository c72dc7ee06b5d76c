#include "daemon/app/recovery.hh"

#include <fmt/format.h>
#include <spdlog/spdlog.h>

#include <algorithm>
#include <utility>

#include "daemon/app/checkpoints.hh"
#include "daemon/app/initial_tree.hh"
#include "daemon/app/plural.hh"
#include "daemon/update/from_oxenstored.hh"
#include "daemon/update/take_over.hh"
#include "store/byte_size.hh"

namespace vxs::daemon {

process::StartResult<RecoveredState> Recovery::run() {
  state_.writes_history = world_.config.history;
  if (auto opened = open_journal(); !opened) return tl::unexpected(opened.error());
  auto line = compare_with_history();
  if (line == HistoryLine::kAhead && options_.durability == store::Durability::kQuorum) {
    // This host served the store in an earlier term, and others may have changed it since. So the
    // state comes from the quorum, and never from the history here.
    const auto newest = newest_in_history();
    if (!newest) return process::start_error(newest.error().message);
    state_.history = {.anew_from = *newest + 1, .missing_records = 0};
    line = *newest == 0 ? HistoryLine::kOne : HistoryLine::kForeign;
  }
  process::StartResult<void> done;
  if (line == HistoryLine::kForeign) done = leave_history_behind();
  if (line == HistoryLine::kAhead) done = recover_from_history();
  if (!done) return tl::unexpected(done.error());

  const store::RecoveryReport& report = state_.report;
  const Seq last = state_.journal->last_seq();
  state_.history_mark = state_.writes_history ? mark_with_history(report.history, line, last)
                                              : mark_without_history(report.history, last);
  state_.is_known_to_clients =
      !report.fresh && !is_from_history_ && !is_renumbered_ && !state_.journal->damaged();
  for (const auto& note : report.notes) spdlog::warn("recovery: {}", note);
  // oxenstored leaves its state also when it ends in order.
  for (const std::string& left : {swap::stream_path(), swap::dump_path()}) {
    if (!report.fresh || !world_.env.exists(left)) continue;
    spdlog::warn(
        "starting with an empty store, but {} contains the previous daemon's state; load it with "
        "`vxs import`",
        left);
  }
  spdlog::info("recovered {} at #{} (checkpoint #{}, {} replayed, {} truncated)",
               plural(state_.head->tree().node_count(), "node"), report.last_seq,
               report.checkpoint_seq, plural(report.records_replayed, "record"),
               store::format_size(report.bytes_cut));
  return std::move(state_);
}

process::StartResult<void> Recovery::open_journal() {
  store::Tree tree = initial_tree(world_.stats, world_.perms, world_.config.control_domid);
  state_.report = {};
  store::ReplayHook replay;
  if (world_.sessions.restarts() != 0) {
    const Seq published = world_.sessions.published_seq();
    state_.events = std::make_unique<ReplayedEvents>(world_.config.control_domid);
    state_.ring_beginnings = {};
    replay.from = published;
    replay.tell = [this, published](const store::ReplayedRecord& record) {
      state_.events->add(record);
      // In an area in which nothing was ever published all records are new, and there is no ring.
      if (published != 0) state_.ring_beginnings.add(record);
    };
  }
  const bool on_trial = world_.update.on_trial();
  if (on_trial) {
    replay.confirm = [this](const store::Tree& found, const store::RecoveryReport& report) {
      return world_.update.confirm(found, report);
    };
  }
  auto journal = store::open_journal(world_.env, options_, world_.perms, tree, state_.report,
                                     world_.on_safe, replay);
  if (!journal) {
    const bool is_damaged = journal.error().kind == store::JournalError::Kind::kDamaged;
    // A state before the damage would answer a quorum's clients with what is old.
    const bool may_serve_less = options_.durability != store::Durability::kQuorum;
    if (!is_damaged || !may_serve_less || options_.accept_damage || world_.update.on_trial()) {
      return process::start_error(journal.error().message);
    }
    options_.accept_damage = true;
    return open_journal();
  }
  state_.journal = std::move(*journal);
  state_.head = std::make_unique<transactions::Head>(world_.stats, world_.perms, std::move(tree),
                                                     state_.journal->last_seq());
  if (!state_.report.damage.empty()) {
    spdlog::error(
        "THE JOURNAL IS DAMAGED: {}. Serving the last intact state (#{}) read-only; writes fail "
        "with EIO and {} is left unchanged. Run `vxs fsck` for details. To recover, move that "
        "directory away and restart: {}",
        state_.report.damage, state_.report.last_seq, options_.directory, after_moving_away());
  }
  return {};
}

/// What a start finds when the damaged journal's directory is gone.
std::string_view Recovery::after_moving_away() const {
  if (!world_.config.history || !world_.env.exists(world_.config.history_dir())) {
    return "the store will start empty because there is no history to restore it from, so save any "
           "data you need first";
  }
  if (!options_.keep_after_reboot) {
    return "the store will start empty, or from the history with --on-reboot restore";
  }
  return "the state will be restored from the history";
}

/// The state comes from Git when there is neither journal nor checkpoint, and when both end before
/// the history does (a kill with --durability memory, a power cut): what history has was
/// acknowledged.
std::optional<HistoryLine> Recovery::compare_with_history() {
  const store::RecoveryReport& report = state_.report;
  if (!world_.config.history || !report.damage.empty()) return HistoryLine::kOne;
  if (report.fresh) {
    return world_.env.exists(world_.config.history_dir()) ? HistoryLine::kAhead : HistoryLine::kOne;
  }
  const Seq last = state_.journal->last_seq();
  const auto newest = newest_in_history();
  if (!newest) {
    // History has only what was safe, so it can end after the journal only if the journal lost
    // records. Then the next start must not take it for newer than what is done now.
    const store::Durability durability = world_.config.durability;
    const bool lost_nothing = durability == store::Durability::kDisk ||
                              durability == store::Durability::kQuorum ||
                              (durability == store::Durability::kProcess && !report.other_boot);
    if (lost_nothing && report.history == store::HistoryMark{}) return std::nullopt;
    state_.writes_history = false;
    spdlog::error(
        "cannot read the history in {} ({}), which may be ahead of the journal; history is "
        "disabled until the next start. Repair it (git fsck) or move it away, then restart",
        world_.config.history_dir(), newest.error().message);
    return std::nullopt;
  }
  // A daemon took the state from Git and died before it could write a commit that says so: the
  // checkpoint is still the one of take_tree_from_history().
  const Seq above = report.checkpoint_seq - std::min(report.checkpoint_seq, *newest);
  if (*newest != 0 && above <= store::kSeqJump && above > store::kSeqJump / 2) {
    state_.history.taken_at = report.checkpoint_seq;
  }
  const HistoryLine line = compare_lines(report.history, *newest, last);
  if (line == HistoryLine::kAhead) {
    spdlog::warn("the journal and checkpoints end at #{}, but the history ends at #{}", last,
                 *newest);
  }
  if (line == HistoryLine::kForeign) {
    state_.history = {
        .anew_from = *newest + 1,
        .missing_records = (*newest < last ? last - *newest : last) % store::kSeqJump};
  }
  return line;
}

process::StartResult<void> Recovery::leave_history_behind() {
  const Seq last = state_.journal->last_seq();
  const Seq newest = state_.history.anew_from - 1;
  spdlog::warn(
      "the history (at #{}) has diverged from the current state (at #{}), which was written with "
      "history disabled; keeping the state and continuing the history from it",
      newest, last);
  if (newest < last) return {};
  const store::Tree tree = state_.head->tree();
  state_.journal.reset();
  const auto written = write_checkpoint(newest + store::kSeqJump, tree, state_.report.history);
  state_.head.reset();
  is_renumbered_ = written.has_value();
  if (!written) {
    spdlog::error(
        "history is disabled until the next start: cannot write a checkpoint with a sequence "
        "number beyond the history ({})",
        written.error().what);
    state_.writes_history = false;
  }
  return open_journal();
}

process::StartResult<void> Recovery::recover_from_history() {
  const store::Tree tree = state_.head->tree();
  const store::OlderState older{tree, state_.journal->last_seq()};
  state_.journal.reset();
  state_.head.reset();
  // Connections of this boot say that nothing was rebooted.
  const store::RecoveryReport& report = state_.report;
  const bool rebooted = report.other_boot || (report.fresh && !history_is_of_this_boot());
  if (rebooted && !options_.keep_after_reboot) {
    begin_above_history();
  } else {
    take_tree_from_history(older);
  }
  if (state_.journal) return {};
  if (auto opened = open_journal(); !opened) return opened;
  state_.report.fresh = !options_.keep_after_reboot && !is_from_history_;
  return {};
}

void Recovery::take_tree_from_history(const store::OlderState& older) {
  const std::string repository = world_.config.history_dir();
  store::Tree tree = initial_tree(world_.stats, world_.perms, world_.config.control_domid);
  std::vector<std::string> missing;
  const auto seq = store::load_tree_from_history(repository, world_.perms, tree, missing, &older);
  if (!seq) {
    go_on_without_history(state_.report.fresh ? "starting with an empty store"
                                              : "using the older state from the journal",
                          seq.error().message);
    return;
  }
  spdlog::warn(
      "{}: restored nodes and permissions from the latest commit in {}; generations start at {}",
      what_is_lost(), repository, *seq);
  for (const auto& path : missing) {
    spdlog::warn("the history does not contain the value of {}{}", path,
                 tree.find(path)->value().empty()
                     ? ""
                     : fmt::format("; using its value at #{}, which may be stale", older.seq));
  }
  is_from_history_ = true;
  state_.history.taken_at = *seq;
  const auto written = write_checkpoint(*seq, tree, {});
  if (!written) refuse_writes(*seq, std::move(tree), written.error());
}

bool Recovery::history_is_of_this_boot() const {
  // The supervisor keeps sessions in memory. After a reboot numbers go on far above the history's.
  const Seq published = world_.sessions.published_seq();
  const auto newest = newest_in_history();
  return published != 0 && newest && *newest != 0 && published < *newest + store::kSeqJump / 2;
}

/// The StartRecord tells history that another state begins.
void Recovery::begin_above_history() {
  const auto newest = newest_in_history();
  if (!newest) {
    go_on_without_history("starting with an empty store", newest.error().message);
  } else if (*newest != 0) {
    options_.begin_above = *newest + store::kSeqJump;
    spdlog::info("{}: starting with an empty store; the previous state remains in {}",
                 what_is_lost(), world_.config.history_dir());
  }
}

/// Nobody knows how far the history's numbers go. The mark of a run without history tells the next
/// start, which may be able to read it, that higher numbers do not make it newer than the state.
void Recovery::go_on_without_history(std::string_view state, std::string_view error) {
  const auto newest = newest_in_history();
  if (newest && *newest == 0) return;  // it has nothing yet
  state_.writes_history = false;
  spdlog::error(
      "{}, and the history in {} is unreadable ({}): {}; history is disabled until the next start. "
      "Repair it (git fsck) or move it away, then restart",
      what_is_lost(), world_.config.history_dir(), error, state);
}

/// Neither the journal's older state nor an empty one may go on beside this history, because the
/// next start would then not find what was acknowledged.
void Recovery::refuse_writes(Seq seq, store::Tree tree, const store::IoError& error) {
  store::RecoveryReport& report = state_.report;
  report.damage = fmt::format("cannot write the state restored from the history to {} ({})",
                              options_.directory, error.what);
  report.fresh = false;
  report.last_seq = seq;
  spdlog::error("READ-ONLY: {}. Writes fail until the daemon is restarted with enough free space",
                report.damage);
  state_.journal =
      store::make_refusing_journal(world_.env, options_, seq, {error.code, report.damage});
  state_.head =
      std::make_unique<transactions::Head>(world_.stats, world_.perms, std::move(tree), seq);
}

store::IoResult<void> Recovery::write_checkpoint(Seq seq, const store::Tree& tree,
                                                 const store::HistoryMark& mark) const {
  const store::CheckpointMeta meta{.seq = seq,
                                   .time_us = world_.clock.wall_us(),
                                   .boot_id = options_.boot_id,
                                   .starts = state_.report.starts,
                                   .last_connection = state_.report.last_connection,
                                   .history = mark};
  return store::write_checkpoint(world_.env, checkpoint_place(world_.config), meta, tree,
                                 state_.report.system);
}

}  // namespace vxs::daemon
