#include "daemon/recovery/connections.hh"

#include <fmt/format.h>
#include <sys/wait.h>

#include <cassert>
#include <utility>

#include "daemon/logging/spdlog.hh"
#include "store/base/crash_point.hh"
#include "store/base/plural.hh"

namespace vxs::daemon {

std::string describe_previous_exit(const supervisor::InheritedState& inherited) {
  if (inherited.update == supervisor::UpdateRole::kTrial) return "a live update";
  // There is no exit status, because the previous daemon was not a child of this supervisor.
  if (inherited.starts == 1) return "a supervisor restart or hot swap";
  const int status = inherited.previous_status;
  if (supervisor::is_planned_restart(status)) return "a planned restart";
  if (WIFSIGNALED(status)) return fmt::format("a crash (signal {})", WTERMSIG(status));
  return fmt::format("an exit with status {}", WEXITSTATUS(status));
}

Result<std::unique_ptr<Sessions>> open_sessions(supervisor::Client& supervisor,
                                                supervisor::InheritedState& inherited,
                                                bool on_trial) {
  auto sessions = VXS_TRY(Sessions::open(supervisor, inherited, on_trial));
  VXS_CRASH_POINT("start-area-adopted");
  if (sessions->restarts() != 0) {
    spdlog::info("restoring {} after {}", plural(sessions->open_count(), "connection"),
                 describe_previous_exit(inherited));
  }
  return sessions;
}

void restore_saved_rings(RecoveredState& recovered, Sessions& sessions) {
  assert(recovered.report.rings.empty() ||
         recovered.journal->last_seq() == recovered.report.last_seq);
  const std::string saved = std::exchange(recovered.report.rings, {});
  const auto restored = sessions.store_area(saved, recovered.report.last_seq);
  if (!restored) {
    spdlog::error(
        "cannot read the ring state saved by the previous daemon: guests lose their open "
        "transactions and their unread replies and watch events");
  } else if (*restored > 0) {
    spdlog::info("restored {} saved by the previous daemon", plural(*restored, "ring"));
  }
}

void resume_connections(RecoveredState& recovered, Sessions& sessions, Server& server,
                        SocketServer& sockets, RingServer* rings) {
  const std::size_t closed = recovered.can_resume_connections ? 0 : sessions.close_all_clients();
  if (closed > 0) {
    spdlog::error(
        "closing {} because the previous state is lost; restart any client that does not reconnect "
        "automatically",
        plural(closed, "connection"));
  }
  if (rings != nullptr) rings->resume();
  sockets.resume(recovered.report);
  if (recovered.events) server.refire_events(*recovered.events);
  VXS_CRASH_POINT("start-events-fired");
  recovered.events.reset();
  // From here on, the clients of a new session area depend on the events of every record.
  if (sessions.published_seq() == 0) sessions.set_published_seq(server.log().released_seq());
  // Clients are restored now, so their watches fire for domains destroyed during the restart.
  server.clean_up_dead_domains();
  if (rings != nullptr) {
    server.remover().drop_unclaimed_channels();
    server.lifecycle().rescan();
  }
  server.close_lost_sessions();
}

}  // namespace vxs::daemon
