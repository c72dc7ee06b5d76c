// CONTROL vxs-status: the part of the daemon's status that the Server knows.
#pragma once

#include "daemon/client/status.hh"

namespace vxs::daemon {

class Server;

/// Returns a Status with the fields that describe the journal, the tree, the clients and the watch
/// events. The application adds the other fields.
[[nodiscard]] client::Status server_status(Server& server);

}  // namespace vxs::daemon
