// `vxs metrics --listen`: an HTTP server for Prometheus.
#pragma once

#include <functional>
#include <string>

#include "store/history_reader/error.hh"

namespace vxs::tools {

/// Answers GET /metrics at `address` ("127.0.0.1:9817", "[::1]:9817") with what `text` returns,
/// until a signal ends the process. `text` runs in a process of its own, so that a daemon that
/// hangs leaves nothing behind here. The process must have no other thread, because it forks.
/// Errors: kUsage, it is no such address; kUnreadable, nobody can listen there.
[[nodiscard]] store::reader::ReadResult<void> serve_metrics(
    const std::string& address, const std::function<std::string()>& text);

}  // namespace vxs::tools
