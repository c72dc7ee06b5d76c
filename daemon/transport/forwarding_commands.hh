// The commands of daemon/client/forwarding.hh.
#pragma once

#include "daemon/server/server.hh"
#include "store/base/env.hh"

namespace vxs::daemon {

/// Adds the CONTROL commands that a proxy uses. Both arguments must outlive the server's Control.
void add_forwarding_commands(Server& server, Env& env);

}  // namespace vxs::daemon
