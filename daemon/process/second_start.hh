// Handles an attempt to start the daemon while another instance is already running.
#pragma once

#include <optional>
#include <string>
#include <variant>

#include "daemon/config/config.hh"
#include "daemon/process/instance.hh"
#include "store/base/result.hh"

namespace vxs::process {

/// A second start probes the daemon with this argument of CONTROL vxs-status. A daemon that still
/// serves but is shutting down sends kStoppingReply, and the second start then waits for its exit.
inline constexpr const char* kProbeArgument = "probe";
inline constexpr const char* kStoppingReply = "stopping";

/// Either the resources that this process needs in order to serve, or a message that identifies the
/// daemon that is already serving. In the latter case the process exits with status 0, as launchers
/// expect from a redundant start.
using InstanceOrMessage = std::variant<Instance, std::string>;

/// Call this after Instance::acquire() has failed with `acquire_error`. Returns the "already
/// served" message if the running daemon matches `config` and replies to a request on the socket.
/// It matches if it has locked the same state directory, journal directory and pid file, even if
/// they have since been deleted. Waits up to 20 seconds for a daemon that is restarting or shutting
/// down. If that daemon exits, acquires and returns the Instance.
///
/// If no process is listening because the socket file was deleted, sends the daemon SIGHUP, which
/// makes it bind the socket again.
///
/// Otherwise returns `acquire_error`. If a matching daemon holds all the locks, the error also
/// identifies the process that replies on the socket instead.
[[nodiscard]] Result<InstanceOrMessage> resolve_start_conflict(const config::Config& config,
                                                               Error acquire_error);

/// Returns the "already served" message if a vxenstored replies at `socket_path`. Used when the
/// configuration file is invalid, so that only the socket path is known.
[[nodiscard]] std::optional<std::string> check_already_served(const std::string& socket_path);

}  // namespace vxs::process
