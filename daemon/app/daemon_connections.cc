// The connections of the process before: taking them up, and the supervisor that keeps them.
#include <fmt/format.h>
#include <spdlog/spdlog.h>
#include <sys/wait.h>

#include <cassert>
#include <utility>

#include "daemon/app/daemon.hh"
#include "daemon/app/plural.hh"
#include "daemon/host/version.hh"
#include "daemon/xen/xen_hypervisor.hh"
#include "store/crash_point.hh"

namespace vxs::daemon {
namespace {

/// How the daemon before ended.
std::string describe_end(const supervisor::Inheritance& inheritance) {
  if (inheritance.update == supervisor::UpdateRole::kTrial) return "a live update";
  // There is no exit status, because that daemon was not a child of this supervisor.
  if (inheritance.starts == 1) return "a supervisor restart or hot swap";
  const int status = inheritance.previous_status;
  if (WIFSIGNALED(status)) return fmt::format("a crash (signal {})", WTERMSIG(status));
  return fmt::format("an exit with status {}", WEXITSTATUS(status));
}

}  // namespace

process::StartResult<void> Daemon::open_connections(supervisor::Inheritance& inheritance) {
  supervisor::Client* const supervisor = config_.keep_connections ? supervisor_ : nullptr;
  if (config_.keep_connections && supervisor == nullptr) {
    spdlog::warn(
        "no supervisor: clients will be disconnected if the daemon exits. Run it as "
        "\"vxenstored-supervise -- vxenstored -N ...\", or set --preserve-connections off");
  }
  if (supervisor == nullptr && supervisor_ != nullptr) {
    Sessions::forget_all(*supervisor_, inheritance);
  }
  auto opened = Sessions::open(supervisor, inheritance, update_.on_trial());
  if (!opened) return process::start_error(opened.error());
  sessions_ = std::move(*opened);
  VXS_CRASH_POINT("start-area-adopted");
  const std::string died_of = describe_end(inheritance);
  observer_.on_poison([this, died_of](const auto& connection, const auto& header, auto payload) {
    keep_poison(connection, header, payload, died_of);
  });
  if (sessions_->restarts() != 0) {
    spdlog::info("restoring {} after {}", plural(sessions_->open_count(), "connection"), died_of);
  }
  return {};
}

/// REQUIRES that this start is not recorded yet, so that what the last daemon saved is used once,
/// and never for a state that has changed since.
void Daemon::restore_rings() {
  assert(recovered_.report.rings.empty() || journal().last_seq() == recovered_.report.last_seq);
  const std::string saved = std::exchange(recovered_.report.rings, {});
  const auto restored = sessions_->keep_area(saved, recovered_.report.last_seq);
  if (!restored) {
    spdlog::error(
        "cannot read the ring state saved by the previous daemon: guests lose their open "
        "transactions and their unread replies and watch events");
  } else if (*restored > 0) {
    spdlog::info("restored {} saved by the previous daemon", plural(*restored, "ring"));
  }
}

/// After rings and domains, because a client's last request may concern them.
void Daemon::resume_connections() {
  const std::size_t closed = recovered_.is_known_to_clients ? 0 : sessions_->forget_all();
  if (closed > 0) {
    spdlog::error(
        "closing {} because the previous state is lost; restart any client that does not reconnect "
        "automatically",
        plural(closed, "connection"));
  }
  if (rings_) rings_->resume();
  sockets_->resume(recovered_.report);
  if (recovered_.events) server_->fire_again(*recovered_.events);
  VXS_CRASH_POINT("start-events-fired");
  recovered_.events.reset();
  // Clients that watch for the end of a domain are back, and hear of those that ended meanwhile.
  server_->clean_up_dead_domains();
  if (hypervisor_) {
    // Not earlier: until a domain's death is recorded, its closed channel may be the only evidence.
    server_->lifecycle().drop_unclaimed_channels();
    server_->lifecycle().scan_now();
  }
  server_->forget_lost_sessions();
  end_pass();
}

void Daemon::keep_poison(const Connection& connection, const protocol::Header& header,
                         std::string_view payload, const std::string& died_of) {
  const std::string who = connection.describe();
  const auto kept = poison_.write({.time_us = clock_.wall_us(),
                                   .connection = connection.id(),
                                   .who = who,
                                   .ordinal = connection.ordinal,
                                   .header = header,
                                   .payload = payload,
                                   .died_of = died_of,
                                   .version = kVersion});
  if (kept) {
    spdlog::error("poison request saved to {}; please include it and this log in a bug report",
                  *kept);
  } else {
    spdlog::error("cannot save the poison request: {}", kept.error().what);
  }
}

void Daemon::start_supervisor_client() {
  const auto accepted = [this](const std::string& name, process::Descriptor fd) {
    const auto number = supervisor::client_number(name);
    if (!sessions_->outlive_process() || !number) supervisor_->release(name);
    if (number) sockets_->accepted(*number, std::move(fd));
  };
  const auto replaced = [this] {
    spdlog::info("connected to a new supervisor (pid {})", supervisor_->supervisor_pid());
    hooks_.write_pid_file(supervisor_->supervisor_pid());
  };
  supervisor_->start(loop_, {.accepted = accepted, .died = {}, .replaced = replaced});
}

}  // namespace vxs::daemon
