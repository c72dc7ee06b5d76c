// Restores the previous daemon's connections and handles messages from the supervisor, which holds
// their descriptors across restarts.
#include <fmt/format.h>
#include <spdlog/spdlog.h>
#include <sys/wait.h>

#include <cassert>
#include <utility>

#include "daemon/app/daemon.hh"
#include "daemon/xen/xen_hypervisor.hh"
#include "store/base/crash_point.hh"
#include "store/base/plural.hh"
#include "store/base/version.hh"

namespace vxs::daemon {
namespace {

/// Describes why the previous daemon exited, for use in "after ..." messages.
std::string describe_previous_exit(const supervisor::InheritedState& inherited) {
  if (inherited.update == supervisor::UpdateRole::kTrial) return "a live update";
  // There is no exit status, because the previous daemon was not a child of this supervisor.
  if (inherited.starts == 1) return "a supervisor restart or hot swap";
  const int status = inherited.previous_status;
  if (WIFSIGNALED(status)) return fmt::format("a crash (signal {})", WTERMSIG(status));
  return fmt::format("an exit with status {}", WEXITSTATUS(status));
}

}  // namespace

Result<void> Daemon::open_connections(supervisor::InheritedState& inherited) {
  supervisor::Client* const supervisor = config_.preserve_connections ? supervisor_ : nullptr;
  if (config_.preserve_connections && supervisor == nullptr) {
    spdlog::warn(
        "no supervisor: clients will be disconnected if the daemon exits. Run it as "
        "\"vxenstored-supervise -- vxenstored -N ...\", or set --preserve-connections off");
  }
  if (supervisor == nullptr && supervisor_ != nullptr) {
    Sessions::close_all_clients(*supervisor_, inherited);
  }
  auto opened = Sessions::open(supervisor, inherited, update_.on_trial());
  if (!opened) return rejected(opened.error());
  sessions_ = std::move(*opened);
  VXS_CRASH_POINT("start-area-adopted");
  const std::string exit_cause = describe_previous_exit(inherited);
  observer_.on_poison(
      [this, exit_cause](const Peer& peer, auto ordinal, const auto& header, auto payload) {
        save_poison_request(peer, ordinal, header, payload, exit_cause);
      });
  if (sessions_->restarts() != 0) {
    spdlog::info("restoring {} after {}", plural(sessions_->open_count(), "connection"),
                 exit_cause);
  }
  return {};
}

/// Restores the ring state saved in the final checkpoint. REQUIRES: this start has not been
/// recorded in the journal yet. That ensures that the saved data is used only once, and never with
/// a state that has changed since it was saved.
void Daemon::restore_rings() {
  assert(recovered_.report.rings.empty() || journal().last_seq() == recovered_.report.last_seq);
  const std::string saved = std::exchange(recovered_.report.rings, {});
  const auto restored = sessions_->store_area(saved, recovered_.report.last_seq);
  if (!restored) {
    spdlog::error(
        "cannot read the ring state saved by the previous daemon: guests lose their open "
        "transactions and their unread replies and watch events");
  } else if (*restored > 0) {
    spdlog::info("restored {} saved by the previous daemon", plural(*restored, "ring"));
  }
}

/// Must run after the rings and domains are restored, because a client's last request may refer to
/// them.
void Daemon::resume_connections() {
  const std::size_t closed = recovered_.can_resume_connections ? 0 : sessions_->close_all_clients();
  if (closed > 0) {
    spdlog::error(
        "closing {} because the previous state is lost; restart any client that does not reconnect "
        "automatically",
        plural(closed, "connection"));
  }
  if (rings_) rings_->resume();
  sockets_->resume(recovered_.report);
  if (recovered_.events) server_->refire_events(*recovered_.events);
  VXS_CRASH_POINT("start-events-fired");
  recovered_.events.reset();
  // Clients are restored now, so their watches fire for domains destroyed during the restart.
  server_->clean_up_dead_domains();
  if (hypervisor_) {
    // Do not drop the channels earlier: until a domain's destruction is recorded, its closed event
    // channel may be the only evidence that the domain was destroyed.
    server_->lifecycle().drop_unclaimed_channels();
    server_->lifecycle().rescan();
  }
  server_->close_lost_sessions();
  flush_output();
}

void Daemon::save_poison_request(const Peer& peer, std::uint64_t ordinal,
                                 const protocol::Header& header, std::string_view payload,
                                 const std::string& crash_cause) {
  const std::string client = peer.describe();
  const auto path = poison_reports_.write({.time_us = clock_.wall_us(),
                                           .connection = peer.id,
                                           .client = client,
                                           .ordinal = ordinal,
                                           .header = header,
                                           .payload = payload,
                                           .crash_cause = crash_cause,
                                           .version = version()});
  if (path) {
    spdlog::error("poison request saved to {}; please include it and this log in a bug report",
                  *path);
  } else {
    spdlog::error("cannot save the poison request: {}", path.error().message);
  }
}

void Daemon::start_supervisor_client() {
  const auto on_accepted = [this](const std::string& name, Descriptor fd) {
    const auto client_id = supervisor::client_number(name);
    if (!sessions_->are_preserved() || !client_id) supervisor_->release(name);
    if (client_id) sockets_->on_accepted(*client_id, std::move(fd));
  };
  const auto on_replaced = [this] {
    spdlog::info("connected to a new supervisor (pid {})", supervisor_->supervisor_pid());
    hooks_.write_pid_file(supervisor_->supervisor_pid());
  };
  supervisor_->start(loop_, {.accepted = on_accepted, .exited = {}, .replaced = on_replaced});
}

}  // namespace vxs::daemon
