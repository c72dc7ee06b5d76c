// What a running daemon says of itself: CONTROL vxs-status and vxs-quota, through libxenstore.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "protocol/ids.hh"

#include <tl/expected.hpp>

struct xs_handle;

namespace vxs::tools {

/// The lines `key: value` of the daemon's answer, in its order.
using DaemonStatus = std::vector<std::pair<std::string, std::string>>;

/// Returns the domains named in a status value such as "dom5 dom7 and 3 more" or "none".
[[nodiscard]] std::vector<DomId> parse_domain_list(std::string_view text);

/// What vxenstored-replicate says of itself, in such lines: a file beside the store's socket.
inline constexpr const char* kReplicatorStatusName = "replicator-status";
/// Nothing: no replicator runs for this store. One that wrote nothing for long has the line
/// `error`.
[[nodiscard]] std::optional<DaemonStatus> read_replicator_status(const std::string& socket);

/// A daemon that hangs must not hang its diagnosis.
inline constexpr std::chrono::milliseconds kAnswerPatience{5000};

/// The error of the questions below if the daemon that answers is a stock one.
[[nodiscard]] std::string another_daemon_at(const std::string& socket);

/// Whether `error`, from one of the queries below, shows that a process listens on `socket` but
/// refused the request, closed the connection or did not reply.
[[nodiscard]] bool is_unresponsive_error(const std::string& error, const std::string& socket);

/// Asks the daemon at `socket`, for at most `patience`. Error: a sentence that says why there is no
/// answer.
[[nodiscard]] tl::expected<DaemonStatus, std::string> ask_daemon(
    const std::string& socket, std::chrono::milliseconds patience = kAnswerPatience);

/// The text of a CONTROL command of ours, in the same way. `arguments`: each with its NUL.
[[nodiscard]] tl::expected<std::string, std::string> ask_daemon_text(
    const std::string& socket, const std::string& command, const std::string& arguments,
    std::chrono::milliseconds patience = kAnswerPatience);

/// What a running VM is called: any bytes. "": it has no name, or nobody answers.
[[nodiscard]] std::string ask_domain_name(const std::string& socket, std::uint64_t domid);
/// Like ask_domain_name(), but uses an open connection and has no timeout.
[[nodiscard]] std::string read_domain_name(xs_handle* store, std::uint64_t domid);

}  // namespace vxs::tools
