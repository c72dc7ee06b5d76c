// The daemon's side of a live update, and of a hot swap to C xenstored.
#include "daemon/app/daemon.hh"
#include "daemon/app/startup/initial_tree.hh"
#include "store/state/system_state.hh"

#include "store/base/result.hh"

namespace vxs::daemon {
namespace {

/// Time allowed before a hot swap for executing the requests that were already read.
constexpr std::int64_t kBacklogTimeoutUs = 1'000'000;
constexpr std::int64_t kSwapHistoryTimeoutMs = 200;

}  // namespace

Result<void, std::string> Daemon::check_can_update() const {
  if (!sessions_->are_preserved()) {
    return tl::make_unexpected(
        "Connections are not preserved, so clients would be disconnected. Run the daemon in daemon "
        "mode or under vxenstored-supervise, with --preserve-connections on.");
  }
  if (!supervisor_->connected())
    return tl::make_unexpected(
        "The supervisor is not running, so the new binary cannot be started.");
  if (journal().failing()) {
    return tl::make_unexpected(
        "The journal is not writable, so the new daemon could not recover the state.");
  }
  if (directories_.is_journal_lost(journal())) {
    return tl::make_unexpected(
        "The journal was removed, so the new daemon could not recover the state. Try again in a "
        "few seconds.");
  }
  return {};
}

/// Sends the replies to all executed requests. Returns the update marker with the sequence number
/// and hashes that the new daemon must reproduce.
Result<UpdateMarker, std::string> Daemon::stop_for_update() {
  UpdateMarker marker;
  marker.stopped_us = clock_.monotonic_us();
  server_->lifecycle().refresh_handles();
  if (!sync_and_flush()) {
    return tl::unexpected(
        std::string("Timed out waiting for the latest journal records to become durable."));
  }
  VXS_TRY(check_can_update());
  marker.seq = journal().last_seq();
  marker.tree_hash = recovered_.head->tree().state_hash();
  marker.system_hash = store::state_hash(domains_.state());
  return marker;
}

void Daemon::set_up_live_update() {
  updater_ = std::make_unique<LiveUpdater>(
      server_->live_update(), supervisor_, config_.update_timeout,
      LiveUpdater::Hooks{.check_update_allowed = [this] { return check_can_update(); },
                         .checkpoint_busy = [this] { return checkpoints_->busy(); },
                         .start_checkpoint = [this] { return checkpoints_->start(); },
                         .stop = [this] { return stop_for_update(); },
                         .release_marker = [this] { update_.release_marker(); },
                         .schedule_step = [this] { deferred_work_due_ = true; }});
  server_->live_update().set_host(updater_.get());
  if (!sessions_->are_preserved()) return;
  updater_->set_hot_swap(std::make_unique<StockUpdate>(StockUpdate::Dependencies{
      .config = config_,
      .env = directories_.env(),
      .server = *server_,
      .sessions = *sessions_,
      .supervisor = *supervisor_,
      .hypervisor = hypervisor_.get(),
      .rings = rings_.get(),
      .check_update_allowed = [this] { return check_can_update(); },
      .quiesce = [this] { return quiesce(); },
      .checkpoint_meta = [this](Seq seq) { return checkpoints_->meta(seq, true); },
      .empty_tree = [this] { return initial_tree(stats_, perms_, config_.control_domid); }}));
}

/// Executes and replies to every request that was already read, because C xenstored would never see
/// those requests.
Result<void, std::string> Daemon::quiesce() {
  const auto deadline = clock_.monotonic_us() + kBacklogTimeoutUs;
  sockets_->drain();
  while ((sockets_->has_backlog() || (rings_ && rings_->has_backlog()) ||
          server_->admission().has_space_waiters()) &&
         clock_.monotonic_us() < deadline) {
    send_heartbeat();
    sockets_->serve_backlog();
    if (rings_) rings_->serve_backlog();
    flush_output();
    server_->apply_throttling();
  }
  stop_reading();
  drain_rings();
  server_->lifecycle().refresh_handles();
  if (!sync_and_flush())
    return tl::make_unexpected(
        "timed out waiting for the latest journal records to become durable");
  // The history may still lag. It catches up from the journal when vxenstored next runs on this
  // host.
  if (history_) history_->stop(kSwapHistoryTimeoutMs, [this] { send_heartbeat(); });
  return {};
}

}  // namespace vxs::daemon
