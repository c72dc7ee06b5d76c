// Serves the HA store's socket on this member, and accepts the connections that other members
// forward to it.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "replication/grpc/tunnel.hh"
#include "replication/ha/leader.hh"
#include "replication/ha/proxy/proxy.hh"
#include "replication/ha/service/ha_copy.hh"
#include "replication/ha/service/serve_options.hh"
#include "store/base/result.hh"

namespace vxs::replication {

/// The destructor closes all connections and ends the threads.
class Forwarder {
 public:
  /// Fails like start_tunnels() and Proxy::start(). `copy` must outlive the result.
  [[nodiscard]] static Result<Forwarder> start(const std::string& host,
                                               const ClientOptions& credentials,
                                               const ServeOptions& serve, const HaCopy& copy);

  /// Follows the members and the leader key that `leader` has read, and passes the result of the
  /// probes back to it. Cheap if nothing has changed. Fails like Tunnels::listen().
  [[nodiscard]] Result<void> update(Leader& leader);
  /// Returns whether the probes or this host's clients fail to reach the leader.
  [[nodiscard]] bool is_leader_unreachable() const;
  [[nodiscard]] Tunnels& tunnels() noexcept { return *tunnels_; }

 private:
  Forwarder() = default;

  std::string listen_;  ///< ServeOptions::listen
  std::vector<Member> members_;
  std::unique_ptr<Tunnels> tunnels_;
  std::unique_ptr<Proxy> proxy_;  ///< uses `tunnels_`
};

/// Returns the path of the socket on which the leader's daemon listens.
[[nodiscard]] std::string daemon_socket_path(const ServeOptions& serve);

}  // namespace vxs::replication
