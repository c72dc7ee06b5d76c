// Serves the HA store's socket on this member, and accepts the connections that other members
// forward to it.
#pragma once

#include <memory>

#include "replication/app/options.hh"
#include "replication/grpc/tunnel.hh"
#include "replication/proxy/proxy.hh"
#include "store/base/result.hh"

namespace vxs::replication {

struct Forwarder {
  /// Fails like start_tunnels() and Proxy::start().
  [[nodiscard]] static Result<Forwarder> start(const Options& options, const ServeOptions& serve);

  /// Closes all connections and ends the threads.
  void stop() {
    proxy.reset();
    tunnels.reset();
  }

  std::unique_ptr<Tunnels> tunnels;
  std::unique_ptr<Proxy> proxy;  ///< uses `tunnels`
};

/// Returns the path of the socket on which the leader's daemon listens.
[[nodiscard]] std::string daemon_socket_path(const ServeOptions& serve);

}  // namespace vxs::replication
