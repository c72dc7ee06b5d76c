// Handing over to another program: a live update, or a hot swap to the C daemon.
#include "daemon/app/daemon.hh"
#include "daemon/app/initial_tree.hh"
#include "store/system_state.hh"

namespace vxs::daemon {
namespace {

/// For requests that were read before a hot swap.
constexpr std::int64_t kBacklogUs = 1'000'000;
constexpr std::int64_t kHistoryMs = 200;

}  // namespace

tl::expected<void, std::string> Daemon::may_update() const {
  if (!sessions_->outlive_process()) {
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
  if (directories_.is_lost(journal())) {
    return tl::make_unexpected(
        "The journal was removed, so the new daemon could not recover the state. Try again in a "
        "few seconds.");
  }
  return {};
}

/// Answers all that was carried out. Returns the state's part of the note to the new program.
tl::expected<UpdateNote, std::string> Daemon::stop_for_update() {
  UpdateNote note;
  note.stopped_us = clock_.monotonic_us();
  server_->lifecycle().refresh_handles();
  if (!answer_all()) {
    return tl::unexpected(
        std::string("Timed out waiting for the latest journal records to become durable."));
  }
  if (const auto may = may_update(); !may) return tl::unexpected(may.error());
  note.seq = journal().last_seq();
  note.tree_hash = recovered_.head->tree().state_hash();
  note.system_hash = store::state_hash(domains_.state());
  return note;
}

void Daemon::prepare_updates() {
  updater_ = std::make_unique<LiveUpdater>(
      server_->live_update(), supervisor_, config_.update_timeout,
      LiveUpdater::Hooks{.may_update = [this] { return may_update(); },
                         .checkpoint_busy = [this] { return checkpoints_->busy(); },
                         .start_checkpoint = [this] { return checkpoints_->start(); },
                         .stop = [this] { return stop_for_update(); },
                         .forget_note = [this] { update_.forget_note(); },
                         .ask_for_pass = [this] { chores_due_ = true; }});
  server_->live_update().set_host(updater_.get());
  if (!sessions_->outlive_process()) return;
  updater_->set_hot_swap(std::make_unique<StockUpdate>(StockUpdate::World{
      .config = config_,
      .env = directories_.env(),
      .server = *server_,
      .sessions = *sessions_,
      .supervisor = *supervisor_,
      .hypervisor = hypervisor_.get(),
      .rings = rings_.get(),
      .may_update = [this] { return may_update(); },
      .come_to_rest = [this] { return come_to_rest(); },
      .meta = [this](Seq seq) { return checkpoints_->meta(seq, true); },
      .empty_tree = [this] { return initial_tree(stats_, perms_, config_.control_domid); }}));
}

/// Answers every request that was read, because the C daemon would not know of it.
tl::expected<void, std::string> Daemon::come_to_rest() {
  const auto until = clock_.monotonic_us() + kBacklogUs;
  sockets_->drain();
  while ((sockets_->has_backlog() || (rings_ && rings_->has_backlog()) ||
          server_->admission().waits_for_room()) &&
         clock_.monotonic_us() < until) {
    say_alive();
    sockets_->serve_backlog();
    if (rings_) rings_->serve_backlog();
    end_pass();
    server_->apply_pauses();
  }
  stop_reading();
  finish_rings();
  server_->lifecycle().refresh_handles();
  if (!answer_all())
    return tl::make_unexpected(
        "timed out waiting for the latest journal records to become durable");
  // History may be behind: it reads the rest from the journal when vxenstored runs here again.
  if (history_) history_->stop(kHistoryMs, [this] { say_alive(); });
  return {};
}

}  // namespace vxs::daemon
