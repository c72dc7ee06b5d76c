// The part of the daemon's status that the server knows.
#pragma once

#include "daemon/client/status.hh"
#include "daemon/server/server.hh"

namespace vxs::daemon {

/// Returns a Status with the fields that describe the journal, the tree, the clients and the watch
/// events. The application adds the other fields.
[[nodiscard]] client::Status server_status(Server& server);

}  // namespace vxs::daemon
