// The messages between the daemon of an HA store and the proxy that forwards a client to it
// (docs/explanation/replication.md, "Forwarding"). They are available only in an HA store.
//
// A position is a sequence number: all watch events of the records up to it precede the reply that
// contains it.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace vxs::client {

/// Name of the daemon's own socket in the run directory. Clients use the proxy's socket instead.
inline constexpr const char* kDaemonSocketName = "daemon-socket";

/// The first request of a forwarded connection; see format_forward_request(). Returns the position.
inline constexpr const char* kForwardCommand = "vxs-forward";
/// Returns the position.
inline constexpr const char* kPositionCommand = "vxs-position";
/// Fires the connection's watches for the records after the position given as the argument. Fails
/// with ENOENT if the journal no longer has all of them.
inline constexpr const char* kReplayCommand = "vxs-replay";
/// The path of the event that ends a forwarded connection in a clean shutdown. Requests that have
/// no reply before it were not executed. No watch can have this path.
inline constexpr std::string_view kShutdownEvent = "@ shutdown";

/// The process for which a connection is forwarded.
struct ForwardedClient {
  std::string host;  ///< 1 to 64 printable characters, without spaces
  std::int32_t pid = 0;
  std::uint32_t uid = 0;
  std::string command;     ///< the process name
  std::string started_by;  ///< see process::describe_parent()
};

/// Returns the payload of a CONTROL request.
[[nodiscard]] std::string format_forward_request(const ForwardedClient& client);
/// Returns nullopt if `payload` is another command or is invalid.
[[nodiscard]] std::optional<ForwardedClient> parse_forward_request(std::string_view payload);

}  // namespace vxs::client
