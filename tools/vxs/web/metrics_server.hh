// `vxs metrics --listen`: an HTTP server for Prometheus.
#pragma once

#include <functional>
#include <string>

#include "store/base/result.hh"

namespace vxs::web {

/// Serves GET /metrics on `address` ("127.0.0.1:9817" or "[::1]:9817") until a signal terminates
/// the process. The response body is the result of `render`, which runs in a child process for each
/// request, so that a hung daemon cannot leak threads or descriptors in the server. The calling
/// process must be single-threaded because this function forks.
///
/// Errors: kInvalid if `address` is invalid; kIo if the server cannot listen on it.
[[nodiscard]] Result<void> serve_metrics(const std::string& address,
                                         const std::function<std::string()>& render);

}  // namespace vxs::web
