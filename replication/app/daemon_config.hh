// Locates the socket and the journal of this host's Xenstore daemon.
#pragma once

#include <string>

#include "daemon/host/config/config.hh"
#include "store/base/result.hh"

namespace vxs::replication {

/// Returns the configuration that the daemon would use. `file` need not exist. The socket path also
/// applies to a stock daemon. Fails if the configuration is invalid.
[[nodiscard]] Result<config::Config> load_daemon_config(const std::string& file);

}  // namespace vxs::replication
