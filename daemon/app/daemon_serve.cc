// Serving: passes of the loop, housekeeping, and the end.
#include <spdlog/spdlog.h>
#include <unistd.h>

#include <chrono>
#include <thread>
#include <utility>

#include "daemon/app/daemon.hh"
#include "daemon/app/plural.hh"
#include "store/byte_size.hh"
#include "store/crash_point.hh"

namespace vxs::daemon {
namespace {

constexpr std::int64_t kHousekeepingUs = 250'000;
constexpr std::int64_t kLookAtFilesUs = 2'000'000;
/// While open transactions pin too much memory.
constexpr std::int64_t kPinsUs = 10'000;
constexpr std::int64_t kHistoryPatienceMs = 5000;
constexpr std::int64_t kSyncPatienceUs = 2'000'000;
/// For guests to read their replies, and to end what they have begun, before a stop.
constexpr std::int64_t kRingPatienceUs = 200'000;

}  // namespace

void Daemon::run(Hooks hooks) {
  hooks_ = std::move(hooks);
  Interest move_bases;
  move_bases = loop_.timer([this, &move_bases] {
    if (server_->move_old_bases()) move_bases.enable_after(kPinsUs);
  });
  Interest often;
  often = loop_.timer([this, &often, &move_bases] {
    housekeeping(move_bases);
    often.enable_after(kHousekeepingUs);
  });
  often.enable_after(kHousekeepingUs);
  Interest files;
  files = loop_.timer([this, &files] {
    look_at_files();
    files.enable_after(kLookAtFilesUs);
  });
  files.enable_after(kLookAtFilesUs);

  if (history_) history_->start(recovered_.history);
  if (supervisor_ != nullptr) start_supervisor_client();
  Interest grants;
  if (grant_) {
    grants = loop_.readable(grant_->fd(), [this] { take_grant(); });
    grants.enable();
  }
  sockets_->start();
  look_at_files();
  update_.log_pause(clock_.monotonic_us());
  // At once, because a daemon that is killed before each first housekeeping would never write one,
  // and each next one would replay more.
  checkpoints_->start_if_due();
  while (!stopping_) one_pass();
  shut_down();
  if (supervisor_ != nullptr) supervisor_->release(std::string(supervisor::kConfigurationName));
}

/// One turn of the main loop: reads requests, carries them out, and sends the replies.
void Daemon::one_pass() {
  const bool busy =
      sockets_->has_backlog() || (rings_ && rings_->has_backlog()) || server_->has_more_work();
  // Requests on sockets are read and carried out in here: the loop sleeps unless `busy`, and then
  // calls SocketServer::on_readable() for each client that sent bytes. For guests it calls
  // RingServer::on_events(), which only puts their rings into the backlog.
  loop_.run_once(busy);
  sockets_->serve_backlog();  // carries out the requests that did not fit into a client's turn
  if (rings_) {
    // Answers leave first, because the next request of a guest may take a millisecond or two.
    if (rings_->begins_slowly()) end_pass();
    rings_->serve_backlog();  // reads guests' requests and carries them out
  }
  end_pass();  // replies and events leave
  if (rings_) limit_guests();
  if (journal().wants_preparation()) journal().prepare();
  if (chores_due_) do_chores();
}

void Daemon::end_pass() {
  // Not Journal::safe_seq(), which another thread raises: only what was released is in outboxes.
  const Seq released = server_->end_of_pass();
  if (grant_) grant_->ask_for(journal().last_seq());
  sockets_->flush();
  if (rings_) rings_->flush();
  VXS_CRASH_POINT("events-queued");
  sessions_->published(released);
}

/// Continues work that takes several passes: a checkpoint, a journal that somebody removed, a live
/// update.
void Daemon::do_chores() {
  checkpoints_->published(sessions_->published_seq());
  if (!checkpoints_->busy() && directories_.take_journal_due()) write_journal_anew();
  chores_due_ = updater_->pass() || checkpoints_->busy();
  end_pass();  // the update may have been answered
}

/// Pauses and resumes guests. A timer ends a pause, because housekeeping looks too seldom for it.
/// Clients on the socket have no limits, so this is for hosts with rings only.
void Daemon::limit_guests() {
  server_->apply_pauses();
  const auto next = server_->next_wake_us();
  if (next && !wake_.fires_by(*next)) wake_.set(*next, clock_.monotonic_us());
}

void Daemon::housekeeping(Interest& move_bases) {
  say_alive();
  if (server_->tick()) move_bases.enable_after(kPinsUs);
  if (!journal().failing()) journal_loss_.forget_former();
  if (history_ && !history_->moves()) server_->accounts().history_reached(journal().last_seq());
  // Guests may wait for the room that records take until history has them.
  if (history_ && server_->accounts().journal_is_short()) history_->publish_soon();
  checkpoints_->start_if_due();
  incidents_.save_if_due(server_->delivery().backpressure().losses(), clock_.monotonic_us());
  chores_due_ = true;
}

void Daemon::look_at_files() {
  // During a hot swap another program may have been told of the socket already.
  const process::Descriptor former =
      sockets_->is_stopping() ? process::Descriptor() : listener_.look();
  if (former) sockets_->listen_on(listener_.fd());
  // An oxenstored that replaced the socket has overwritten the pid file too: it ignores the lock.
  if (!config_.pid_file.empty() && (former || !directories_.env().exists(config_.pid_file))) {
    hooks_.write_pid_file(supervisor_ != nullptr ? supervisor_->supervisor_pid() : ::getpid());
  }
  directories_.look(journal());
}

/// The journal's files are gone. Without a checkpoint the next daemon would begin with an older
/// state, or an empty one.
void Daemon::write_journal_anew() {
  if (!answer_all()) return;  // the next look tries again
  auto written = checkpoints_->write_now();
  if (written) written = journal().begin_anew();
  directories_.journal_written(written, journal().last_seq());
}

void Daemon::checkpoint_written(Seq seq) {
  if (!history_ || history_->resting()) return journal().history_done(seq);
  // Writes never fail because of history: records that it did not take in time become one commit.
  // As long as history moves guests wait for it, and only others can use up the rest of the budget.
  const std::uint64_t budget = config_.journal_budget_bytes;
  const bool short_of_room = journal().bytes() > (history_->moves() ? budget / 8 * 7 : budget / 2);
  if (short_of_room && history_->durable_seq() < seq) {
    spdlog::error(
        "history is lagging (at #{} of #{}) and the journal is close to journal-max-size: "
        "discarding records up to #{}; the history will show a gap commit",
        history_->durable_seq(), journal().last_seq(), seq);
    journal().history_done(seq);
  }
}

/// Ends the process after the journal lost records. No client has had a reply that depends on these
/// records, so the next daemon can answer all waiting requests from the state that is safe.
void Daemon::end_after_loss(const store::IoError& cause) {
  const Seq safe = journal().safe_seq();
  spdlog::critical(
      "the journal lost the unacknowledged records after #{} ({}); restarting from that record",
      safe, cause.what);
  journal_loss_.end_process({.start = start_number(), .safe_seq = safe}, clock_.monotonic_us(),
                            stopping_ && supervisor_ == nullptr);
}

// --- the end -------------------------------------------------------------------

void Daemon::shut_down() {
  spdlog::info("stopping: writing a checkpoint and flushing history");
  look_at_files();  // what is removed from here on was meant to go
  if (supervisor_ != nullptr) supervisor_->stopping();
  stop_reading();
  end_pass();
  finish_rings();
  server_->lifecycle().refresh_handles();
  (void)answer_all();
  if (history_) stop_history();
  if (journal().damaged()) return;  // nothing in its directory is touched
  if (journal().safe_seq() != journal().last_seq()) {
    spdlog::error(
        "skipping the final checkpoint because the latest records are not durable; the next start "
        "needs the journal");
    return;
  }
  if (!directories_.has_journal_directory()) {
    spdlog::warn("cannot save the final state: {} was removed or replaced", config_.journal_dir);
    return;
  }
  // From here on nothing of a ring may move.
  std::string rings = rings_ ? save_rings() : std::string();
  const bool has_rings = !rings.empty();
  const auto written = checkpoints_->write_last(std::move(rings));
  if (written) return;
  if (directories_.is_lost(journal())) {
    spdlog::error("the final state is lost: {}", written.error().what);
    return;
  }
  spdlog::error(
      "cannot write the final checkpoint ({}); the journal contains all state{}",
      written.error().what,
      has_rings ? " except guests' open transactions and unread replies and watch events" : "");
}

void Daemon::stop_history() {
  history_->stop(kHistoryPatienceMs, [this] {
    // Domains may end meanwhile. Clients that watch for it are told now, or by the next process.
    loop_.run_once(true);
    end_pass();
  });
  server_->lifecycle().refresh_handles();  // the wait may have taken seconds
  (void)answer_all();
  if (history_->durable_seq() < journal().safe_seq()) {
    spdlog::warn("history is at #{} of #{}; it will catch up after the next start",
                 history_->durable_seq(), journal().safe_seq());
  }
  history_.reset();
}

void Daemon::stop_reading() {
  sockets_->stop_reading();
  if (rings_) rings_->stop_reading();
}

/// The supervisor ends too, and with it the session area.
std::string Daemon::save_rings() {
  rings_->note_indices();
  SavedRings saved = sessions_->save(store::kMaxRingsBytes);
  if (saved.lost_events != 0) {
    spdlog::warn(
        "in-flight guest data exceeds {}: dropping the unread watch events of {}, largest first",
        store::format_size(store::kMaxRingsBytes), plural(saved.lost_events, "guest"));
  }
  if (saved.left_out != 0) {
    spdlog::warn(
        "in-flight guest data exceeds the limit: dropping the open transactions and unread replies "
        "of {}, largest first",
        plural(saved.left_out, "guest"));
  }
  return std::move(saved.bytes);
}

/// With --durability disk and quorum the last records may still be on their way.
bool Daemon::answer_all() {
  server_->delivery().finish_events();
  end_pass();
  const auto until = clock_.monotonic_us() + kSyncPatienceUs;
  while (journal().safe_seq() < journal().last_seq() && !journal().failing() &&
         clock_.monotonic_us() < until) {
    say_alive();
    std::this_thread::sleep_for(std::chrono::milliseconds(1));
    if (grant_) take_grant();
  }
  end_pass();
  incidents_.save(server_->delivery().backpressure().losses());
  return journal().safe_seq() == journal().last_seq();
}

/// Waits until guests have read their replies, because a message that is half in the ring is lost
/// if the disk takes no checkpoint.
void Daemon::finish_rings() {
  const auto until = clock_.monotonic_us() + kRingPatienceUs;
  while (rings_ && rings_->unfinished() && clock_.monotonic_us() < until) {
    std::this_thread::sleep_for(std::chrono::milliseconds(1));
    loop_.run_once(true);
    rings_->serve_backlog();
    end_pass();
    server_->apply_pauses();
  }
}

}  // namespace vxs::daemon
