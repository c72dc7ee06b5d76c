// Queries a running daemon through libxenstore. All errors are of kind kIo.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "daemon/client/lists.hh"
#include "daemon/client/status.hh"
#include "protocol/ids.hh"
#include "store/base/result.hh"

struct xs_handle;

namespace vxs::client {

/// Default query timeout. vxs must remain usable for diagnosing a daemon that hangs.
inline constexpr std::chrono::milliseconds kReplyTimeout{5000};

/// Returns true if a query below failed because the daemon is a stock daemon.
[[nodiscard]] bool is_stock_daemon_error(const Error& error);

/// Whether `error`, from one of the queries below, shows that a process listens on the socket but
/// refused the request (EPROTO), closed the connection (ECONNRESET) or did not reply (ETIMEDOUT).
[[nodiscard]] bool is_unresponsive_error(const Error& error);

/// Returns the status of the daemon at `socket`. Waits up to `timeout` for the reply.
[[nodiscard]] Result<Status> query_daemon_status(const std::string& socket,
                                                 std::chrono::milliseconds timeout = kReplyTimeout,
                                                 Publish publish = Publish::kYes);

/// Returns the usage of `domid`, or of all domains in domid order.
[[nodiscard]] Result<std::vector<DomainUsage>> query_domain_usage(const std::string& socket,
                                                                  std::optional<DomId> domid);

/// Returns the subtrees that contain most of a guest's nodes, largest first.
[[nodiscard]] Result<std::vector<OwnedSubtree>> query_owned_subtrees(const std::string& socket,
                                                                     DomId domid);

/// Returns the request counters of all clients. A client that connects or disconnects during the
/// query can cause another one to be omitted.
[[nodiscard]] Result<std::vector<ClientActivity>> query_client_activity(const std::string& socket);

/// Returns the processes that have open socket connections, with the same limitation.
[[nodiscard]] Result<std::vector<SocketHolder>> query_socket_holders(const std::string& socket);

/// Returns the open transactions of all clients. If they need several replies, a transaction that
/// ends during the query can cause another one to be omitted.
[[nodiscard]] Result<std::vector<OpenTransaction>> query_open_transactions(
    const std::string& socket);

/// Returns all watches that a change to `path` can trigger.
[[nodiscard]] Result<std::vector<Watcher>> query_watchers(const std::string& socket,
                                                          const std::string& path);

/// Sends a vxenstored-specific CONTROL command and returns the text of the reply. Each argument in
/// `arguments` must be NUL-terminated. Timeouts and errors are as for query_daemon_status().
[[nodiscard]] Result<std::string> send_control_command(
    const std::string& socket, const std::string& command, const std::string& arguments,
    std::chrono::milliseconds timeout = kReplyTimeout);

/// Writes a node, and waits up to kReplyTimeout for the reply.
[[nodiscard]] Result<void> write_node(const std::string& socket, const std::string& path,
                                      const std::string& value);

/// Returns the unescaped name of a running VM, which may contain arbitrary bytes. Returns "" if the
/// VM has no name or the query fails.
[[nodiscard]] std::string query_domain_name(const std::string& socket, std::uint64_t domid);
/// Like query_domain_name(), but uses an open connection and has no timeout.
[[nodiscard]] std::string read_domain_name(xs_handle* store, std::uint64_t domid);

}  // namespace vxs::client
