// Restores the previous daemon's connections. The functions are listed in the order in which
// start-up calls them.
#pragma once

#include <memory>
#include <string>

#include "daemon/recovery/recovery.hh"
#include "daemon/server/server.hh"
#include "daemon/supervisor/client/client.hh"
#include "daemon/transport/ring_server.hh"
#include "daemon/transport/sessions.hh"
#include "daemon/transport/socket_server.hh"
#include "store/base/result.hh"

namespace vxs::daemon {

/// Describes why the previous daemon exited, for use in "after ..." messages.
[[nodiscard]] std::string describe_previous_exit(const supervisor::InheritedState& inherited);

/// Takes the session area and the clients from `inherited`, or creates a new area. If `on_trial` is
/// set, as in a live update, a missing or damaged area is an error. `supervisor` must
/// outlive the result.
[[nodiscard]] Result<std::unique_ptr<Sessions>> open_sessions(supervisor::Client& supervisor,
                                                              supervisor::InheritedState& inherited,
                                                              bool on_trial);

/// Restores the ring state saved in the final checkpoint. REQUIRES: this start has not been
/// recorded in the journal yet. That ensures that the saved data is used only once, and never with
/// a state that has changed since it was saved.
void restore_saved_rings(RecoveredState& recovered, Sessions& sessions);

/// Resumes the clients and queues the output that they have missed. `rings` is nullptr without Xen.
/// REQUIRES: the rings and domains are restored, because a client's last request may refer to them.
void resume_connections(RecoveredState& recovered, Sessions& sessions, Server& server,
                        SocketServer& sockets, RingServer* rings);

}  // namespace vxs::daemon
