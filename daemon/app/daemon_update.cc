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

std::string Daemon::update_obstacle() const {
  if (!sessions_->outlive_process()) {
    return "Connections are volatile and would end. Start the daemon in its daemon form or under "
           "vxenstored-supervise, with --connections kept.";
  }
  if (!supervisor_->connected()) return "The supervisor died: nobody could start the new program.";
  if (journal().failing()) {
    return "The journal cannot be written: the new program would not know the state.";
  }
  if (directories_.is_lost(journal())) {
    return "Somebody removed the journal: the new program would not find the state. Try again in a "
           "few seconds.";
  }
  return {};
}

/// The state's part of the note to the new program.
tl::expected<UpdateNote, std::string> Daemon::stop_for_update() {
  UpdateNote note;
  note.stopped_us = clock_.monotonic_us();
  if (!answer_all()) {
    return tl::unexpected(std::string("The journal's last records did not become safe in time."));
  }
  if (auto obstacle = update_obstacle(); !obstacle.empty()) return tl::unexpected(obstacle);
  note.seq = journal().last_seq();
  note.tree_hash = recovered_.head->tree().state_hash();
  note.system_hash = store::state_hash(domains_.state());
  return note;
}

void Daemon::prepare_updates() {
  updater_ = std::make_unique<LiveUpdater>(
      server_->live_update(), supervisor_, config_.update_timeout,
      LiveUpdater::Hooks{.obstacle = [this] { return update_obstacle(); },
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
      .obstacle = [this] { return update_obstacle(); },
      .come_to_rest = [this] { return come_to_rest(); },
      .meta = [this](Seq seq) { return checkpoints_->meta(seq, true); },
      .empty_tree = [this] { return initial_tree(stats_, perms_, config_.control_domid); }}));
}

/// The C daemon knows nothing of what was read ahead, so all of it is answered.
std::optional<std::string> Daemon::come_to_rest() {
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
  if (!answer_all()) return "the journal's last records did not become safe in time";
  // History may be behind: it reads the rest from the journal when vxenstored runs here again.
  if (history_) history_->stop(kHistoryMs, [this] { say_alive(); });
  return std::nullopt;
}

}  // namespace vxs::daemon
