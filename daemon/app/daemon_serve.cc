// The daemon's main loop, periodic housekeeping and shutdown.
#include <spdlog/spdlog.h>
#include <unistd.h>

#include <chrono>
#include <thread>
#include <utility>

#include "daemon/app/daemon.hh"
#include "store/base/byte_size.hh"
#include "store/base/crash_point.hh"
#include "store/base/plural.hh"

namespace vxs::daemon {
namespace {

constexpr std::int64_t kHousekeepingIntervalUs = 250'000;
constexpr std::int64_t kFileCheckIntervalUs = 2'000'000;
/// Interval between rebase steps while open transactions hold too much snapshot memory.
constexpr std::int64_t kRebaseIntervalUs = 10'000;
constexpr std::int64_t kHistoryStopTimeoutMs = 5000;
constexpr std::int64_t kSyncTimeoutUs = 2'000'000;
/// Time allowed at shutdown for guests to read their replies and complete partial requests.
constexpr std::int64_t kRingDrainTimeoutUs = 200'000;

}  // namespace

void Daemon::run(Hooks hooks) {
  hooks_ = std::move(hooks);
  EventHandle rebase_timer;
  rebase_timer = loop_.timer([this, &rebase_timer] {
    if (server_->rebase_old_transactions()) rebase_timer.enable_after(kRebaseIntervalUs);
  });
  EventHandle housekeeping_timer;
  housekeeping_timer = loop_.timer([this, &housekeeping_timer, &rebase_timer] {
    housekeeping(rebase_timer);
    housekeeping_timer.enable_after(kHousekeepingIntervalUs);
  });
  housekeeping_timer.enable_after(kHousekeepingIntervalUs);
  EventHandle file_check_timer;
  file_check_timer = loop_.timer([this, &file_check_timer] {
    check_files();
    file_check_timer.enable_after(kFileCheckIntervalUs);
  });
  file_check_timer.enable_after(kFileCheckIntervalUs);

  if (history_) history_->start(recovered_.history);
  if (supervisor_ != nullptr) start_supervisor_client();
  EventHandle lease_readable;
  if (lease_) {
    lease_readable = loop_.readable(lease_->fd(), [this] { receive_lease_or_exit(); });
    lease_readable.enable();
  }
  sockets_->start();
  check_files();
  update_.log_pause(clock_.monotonic_us());
  // Do not wait for housekeeping. If each daemon were killed before its first housekeeping run, no
  // checkpoint would ever be written and every restart would replay more records.
  checkpoints_->start_if_due();
  while (!stopping_) run_iteration();
  shut_down();
  if (supervisor_ != nullptr) supervisor_->release(std::string(supervisor::kConfigurationName));
}

/// Runs one iteration of the main loop: reads requests, executes them and sends the replies.
void Daemon::run_iteration() {
  const bool busy =
      sockets_->has_backlog() || (rings_ && rings_->has_backlog()) || server_->has_more_work();
  // Socket requests are read and executed inside run_once(), which blocks unless `busy` and then
  // calls SocketServer::on_readable() for each client with input. For guests it calls
  // RingServer::on_events(), which only adds their rings to the backlog.
  loop_.run_once(busy);
  sockets_->serve_backlog();  // executes requests that did not fit into a client's turn
  if (rings_) {
    // Send pending replies first if the next guest request may take a millisecond or two.
    if (rings_->next_turn_is_slow()) flush_output();
    rings_->serve_backlog();  // reads and executes guest requests
  }
  flush_output();  // sends replies and watch events
  if (rings_) update_throttling();
  if (journal().wants_preparation()) journal().prepare();
  if (deferred_work_due_) run_deferred_work();
}

void Daemon::flush_output() {
  // Do not use Journal::durable_seq() here. Another thread can advance it at any time, and the
  // outboxes contain only the output of released records.
  const Seq released = server_->end_iteration();
  if (lease_) lease_->request(journal().last_seq());
  sockets_->flush();
  if (rings_) rings_->flush();
  VXS_CRASH_POINT("events-queued");
  sessions_->set_published_seq(released);
}

/// Advances work that spans several loop iterations: publishing a checkpoint, recreating a removed
/// journal and performing a live update.
void Daemon::run_deferred_work() {
  checkpoints_->set_published_seq(sessions_->published_seq());
  if (!checkpoints_->busy() && directories_.take_recreate_request()) recreate_journal();
  deferred_work_due_ = updater_->step() || checkpoints_->busy();
  flush_output();  // the updater may have queued its reply
}

/// Starts and ends the throttling of guests. A dedicated timer ends the throttling, because the
/// housekeeping interval is too coarse. Socket clients have no limits, so this function is needed
/// only if the daemon serves rings.
void Daemon::update_throttling() {
  server_->apply_throttling();
  const auto next_wake = server_->next_wake_us();
  if (next_wake && !throttle_alarm_.fires_by(*next_wake))
    throttle_alarm_.set(*next_wake, clock_.monotonic_us());
}

void Daemon::housekeeping(EventHandle& rebase_timer) {
  send_heartbeat();
  if (server_->tick()) rebase_timer.enable_after(kRebaseIntervalUs);
  if (!journal().failing()) journal_loss_.release_previous();
  if (history_ && !history_->is_progressing())
    server_->accounts().trim_history_backlog(journal().last_seq());
  // Guests may be waiting for journal space, which is freed only once the history has the records.
  if (history_ && server_->accounts().journal_space_low()) history_->publish_soon();
  checkpoints_->start_if_due();
  incidents_.save_if_due(server_->delivery().backpressure().losses(), clock_.monotonic_us());
  deferred_work_due_ = true;
}

void Daemon::check_files() {
  // During a hot swap the socket may already have been handed to another program.
  const Descriptor old_socket =
      sockets_->is_stopping() ? Descriptor() : listener_.rebind_if_needed();
  if (old_socket) sockets_->listen_on(listener_.fd());
  // oxenstored ignores the lock on the pid file. If the socket was replaced, oxenstored may have
  // been started and overwritten the pid file too.
  if (!config_.pid_file.empty() && (old_socket || !directories_.env().exists(config_.pid_file))) {
    hooks_.write_pid_file(supervisor_ != nullptr ? supervisor_->supervisor_pid() : ::getpid());
  }
  directories_.check(journal());
}

/// Writes a checkpoint and starts a new journal after the journal's files were removed. Otherwise
/// the next daemon would start with an older or empty state.
void Daemon::recreate_journal() {
  if (!sync_and_flush()) return;  // retried after the next check_files()
  auto written = checkpoints_->write_now();
  if (written) written = journal().reopen();
  directories_.on_journal_recreated(written, journal().last_seq());
}

void Daemon::on_checkpoint_written(Seq seq) {
  if (!history_ || history_->suspended()) return journal().history_done(seq);
  // A lagging history must never make writes fail, so records that it has not consumed in time are
  // discarded and become a single gap commit. The threshold for discarding is higher while the
  // history is making progress, because guests are then throttled to wait for it and only other
  // clients can fill the remaining space.
  const std::uint64_t max_bytes = config_.journal_max_bytes;
  const bool low_on_space =
      journal().bytes() > (history_->is_progressing() ? max_bytes / 8 * 7 : max_bytes / 2);
  if (low_on_space && history_->durable_seq() < seq) {
    spdlog::error(
        "history is lagging (at #{} of #{}) and the journal is close to journal-max-size: "
        "discarding records up to #{}; the history will show a gap commit",
        history_->durable_seq(), journal().last_seq(), seq);
    journal().history_done(seq);
  }
}

/// Exits after the journal has lost records. No client has received a reply that depends on those
/// records, so the next daemon can execute all pending requests against the durable state.
void Daemon::exit_after_journal_loss(const Error& cause) {
  const Seq durable = journal().durable_seq();
  spdlog::critical(
      "the journal lost the unacknowledged records after #{} ({}); restarting from that record",
      durable, cause.message);
  journal_loss_.exit_process({.start_number = start_number(), .durable_seq = durable},
                             clock_.monotonic_us(), stopping_ && supervisor_ == nullptr);
}

// --- Shutdown ------------------------------------------------------------------

void Daemon::shut_down() {
  spdlog::info("stopping: writing a checkpoint and flushing history");
  check_files();  // files removed after this last check are assumed to be removed on purpose
  if (supervisor_ != nullptr) supervisor_->stopping();
  stop_reading();
  flush_output();
  drain_rings();
  server_->lifecycle().refresh_handles();
  (void)sync_and_flush();
  if (history_) stop_history();
  if (journal().damaged()) return;  // never modify a damaged journal's directory
  if (journal().durable_seq() != journal().last_seq()) {
    spdlog::error(
        "skipping the final checkpoint because the latest records are not durable; the next start "
        "needs the journal");
    return;
  }
  if (!directories_.has_journal_directory()) {
    spdlog::warn("cannot save the final state: {} was removed or replaced", config_.journal_dir);
    return;
  }
  // The rings must not be read or written after this point.
  std::string rings = rings_ ? save_rings() : std::string();
  const bool has_rings = !rings.empty();
  const auto written = checkpoints_->write_final(std::move(rings));
  if (written) return;
  if (directories_.is_journal_lost(journal())) {
    spdlog::error("the final state is lost: {}", written.error().message);
    return;
  }
  spdlog::error(
      "cannot write the final checkpoint ({}); the journal contains all state{}",
      written.error().message,
      has_rings ? " except guests' open transactions and unread replies and watch events" : "");
}

void Daemon::stop_history() {
  history_->stop(kHistoryStopTimeoutMs, [this] {
    // Domains may be destroyed during the wait. Their watch events are sent either here or by the
    // next daemon.
    loop_.run_once(true);
    flush_output();
  });
  server_->lifecycle().refresh_handles();  // the wait may have taken several seconds
  (void)sync_and_flush();
  if (history_->durable_seq() < journal().durable_seq()) {
    spdlog::warn("history is at #{} of #{}; it will catch up after the next start",
                 history_->durable_seq(), journal().durable_seq());
  }
  history_.reset();
}

void Daemon::stop_reading() {
  sockets_->stop_reading();
  if (rings_) rings_->stop_reading();
}

/// Serialises the in-flight data of the rings for the final checkpoint. The session area (shared
/// memory that the supervisor holds) cannot preserve that data, because the supervisor exits too.
std::string Daemon::save_rings() {
  rings_->record_indices();
  SavedRings saved = sessions_->save(store::kMaxRingsBytes);
  if (saved.lost_events != 0) {
    spdlog::warn(
        "in-flight guest data exceeds {}: dropping the unread watch events of {}, largest first",
        format_size(store::kMaxRingsBytes), plural(saved.lost_events, "guest"));
  }
  if (saved.omitted != 0) {
    spdlog::warn(
        "in-flight guest data exceeds the limit: dropping the open transactions and unread replies "
        "of {}, largest first",
        plural(saved.omitted, "guest"));
  }
  return std::move(saved.bytes);
}

/// Waiting is necessary with --durability disk and quorum, where records become durable
/// asynchronously.
bool Daemon::sync_and_flush() {
  server_->delivery().finish_events();
  flush_output();
  const auto deadline = clock_.monotonic_us() + kSyncTimeoutUs;
  while (journal().durable_seq() < journal().last_seq() && !journal().failing() &&
         clock_.monotonic_us() < deadline) {
    send_heartbeat();
    std::this_thread::sleep_for(std::chrono::milliseconds(1));
    if (lease_) receive_lease_or_exit();
  }
  flush_output();
  incidents_.save(server_->delivery().backpressure().losses());
  return journal().durable_seq() == journal().last_seq();
}

/// Waits for guests to read their replies, because a partly transferred message is lost if the
/// final checkpoint cannot be written.
void Daemon::drain_rings() {
  const auto deadline = clock_.monotonic_us() + kRingDrainTimeoutUs;
  while (rings_ && rings_->has_pending_io() && clock_.monotonic_us() < deadline) {
    std::this_thread::sleep_for(std::chrono::milliseconds(1));
    loop_.run_once(true);
    rings_->serve_backlog();
    flush_output();
    server_->apply_throttling();
  }
}

}  // namespace vxs::daemon
