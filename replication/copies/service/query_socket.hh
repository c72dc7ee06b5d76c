// The server of the local socket in daemon/client/copies.hh.
#pragma once

#include <functional>
#include <stop_token>
#include <string>

#include "daemon/client/copies.hh"

namespace vxs::replication {

/// Sends a line without blocking. Returns false if the reply is no longer needed.
using QueryProgress = std::function<bool(const std::string&)>;
using QueryHandler = std::function<Result<std::string>(
    client::CopyPacket request, const std::string& argument, const QueryProgress& progress)>;

/// Serves this process's user until `stop`, with one thread for each query. Also returns if the
/// socket file disappears. Fails if another process listens at `path`.
[[nodiscard]] Result<void> serve_queries(const std::string& path, const QueryHandler& handler,
                                         const std::stop_token& stop);

}  // namespace vxs::replication
