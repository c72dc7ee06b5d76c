// Queries a running daemon through libxenstore with CONTROL commands such as vxs-status and
// vxs-quota, and reads the replicator's status file.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "protocol/ids.hh"
#include "store/base/result.hh"

struct xs_handle;

namespace vxs::tools {

/// The `key: value` lines of a status reply, in their original order.
using DaemonStatus = std::vector<std::pair<std::string, std::string>>;

/// Returns the domains named in a status value such as "dom5 dom7 and 3 more" or "none".
[[nodiscard]] std::vector<DomId> parse_domain_list(std::string_view text);

/// Name of the status file that vxenstored-replicate writes in the directory of the store's socket.
/// It also consists of `key: value` lines.
inline constexpr const char* kReplicatorStatusName = "replicator-status";
/// Returns the replicator's status, or nullopt if no replicator is running for this store. If the
/// file is stale, the result is a single `error` entry.
[[nodiscard]] std::optional<DaemonStatus> read_replicator_status(const std::string& socket);

/// Default query timeout. vxs must remain usable for diagnosing a daemon that hangs.
inline constexpr std::chrono::milliseconds kReplyTimeout{5000};

/// Returns the error message that the queries below produce if the daemon at `socket` is a stock
/// daemon.
[[nodiscard]] std::string not_vxenstored_error(const std::string& socket);

/// Whether `error`, from one of the queries below, shows that a process listens on `socket` but
/// refused the request, closed the connection or did not reply.
[[nodiscard]] bool is_unresponsive_error(const std::string& error, const std::string& socket);

/// Sends CONTROL vxs-status to the daemon at `socket` and waits up to `timeout` for the reply. On
/// failure, returns a message for the user.
[[nodiscard]] Result<DaemonStatus, std::string> query_daemon_status(
    const std::string& socket, std::chrono::milliseconds timeout = kReplyTimeout);

/// Sends a vxenstored-specific CONTROL command and returns the text of the reply. Each argument in
/// `arguments` must be NUL-terminated. Timeouts and errors are as for query_daemon_status().
[[nodiscard]] Result<std::string, std::string> send_control_command(
    const std::string& socket, const std::string& command, const std::string& arguments,
    std::chrono::milliseconds timeout = kReplyTimeout);

/// Returns the unescaped name of a running VM, which may contain arbitrary bytes. Returns "" if the
/// VM has no name or the query fails.
[[nodiscard]] std::string query_domain_name(const std::string& socket, std::uint64_t domid);
/// Like query_domain_name(), but uses an open connection and has no timeout.
[[nodiscard]] std::string read_domain_name(xs_handle* store, std::uint64_t domid);

}  // namespace vxs::tools
