// Connects the workers of replication/copies to the tunnels between machines. Thread-safe.
#pragma once

#include <functional>
#include <stop_token>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/client/status.hh"
#include "replication/copies/copies.hh"
#include "replication/pool/members.hh"
#include "replication/pool/upstream.hh"

namespace vxs::replication {

/// See Tunnels::open_history().
using OpenHistory = std::function<Result<Upstream>(const Member& peer, const std::string& request,
                                                   const std::stop_token& stop)>;

/// These return values for TunnelOptions::serve_history. `text` must fit into a socket's buffer.
[[nodiscard]] Result<Upstream> text_reply(std::string text);
[[nodiscard]] Result<Upstream> serve_repository(const std::string& repository,
                                                const SourceState& state);

/// Returns the untrusted text of a text_reply(). Waits for at most five seconds.
[[nodiscard]] Result<std::string> read_text_reply(const Result<Upstream>& tunnel);

/// Returns the result of CopyWorker::finish(), or kills the worker on `stop` or after `timeout`.
[[nodiscard]] Result<std::vector<std::string>> run_worker(
    Result<CopyWorker> worker, const std::stop_token& stop,
    std::chrono::seconds timeout = std::chrono::hours(1));

/// Unlike client::query_daemon_status(), this neither changes the environment nor leaves a thread
/// behind. Waits for at most a second. Error: kRejected for a stock daemon.
[[nodiscard]] Result<client::Status> read_daemon_status(const std::string& socket);

}  // namespace vxs::replication
