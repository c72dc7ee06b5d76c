// Recognises the socket of an HA store. On a standby, that socket is answered by the daemon of
// another host, or blocks while there is no leader, so consult the replicator's status first.
#pragma once

#include <chrono>
#include <optional>
#include <string>

#include "daemon/client/status.hh"
#include "store/base/result.hh"

namespace vxs::tools {

/// The state directory that vxenstored-ha.service uses by default.
inline constexpr const char* kHaStateDir = "/var/lib/vxenstored-ha";

/// Returns the default socket of the HA store, given the socket of the host's own store. Their
/// directories have the same parent, normally /run.
[[nodiscard]] std::string default_ha_socket(const std::string& host_socket);
/// Returns whether `socket` is in the run directory that vxenstored-ha.service uses by default.
[[nodiscard]] bool is_default_ha_socket(const std::string& socket);

/// Returns the status of this host as a member of the HA store at `socket`, or nullopt if `socket`
/// does not belong to an HA store. If the replicator is not running, `error` is set. Never blocks.
[[nodiscard]] std::optional<client::ReplicatorStatus> read_ha_member(const std::string& socket);

/// Like client::query_daemon_status(), but fails at once on a standby of an HA store.
[[nodiscard]] Result<client::Status> query_local_daemon(const std::string& socket,
                                                        std::chrono::milliseconds timeout,
                                                        client::Publish publish);

/// Returns a phrase such as "standby, leader host-a, term 3" or "standby, no leader for 12 s".
[[nodiscard]] std::string describe_ha_member(const client::ReplicatorStatus& member);

}  // namespace vxs::tools
