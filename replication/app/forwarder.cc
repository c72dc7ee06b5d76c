#include "replication/app/forwarder.hh"

#include <utility>

#include "daemon/client/forwarding.hh"

namespace vxs::replication {

Result<Forwarder> Forwarder::start(const Options& options, const ServeOptions& serve) {
  TunnelOptions tunnel_options{.host = options.name,
                               .addresses = {},
                               .credentials = options.pools.front().etcd,
                               .daemon_socket = daemon_socket_path(serve)};
  for (const auto& [name, address] : serve.members) tunnel_options.addresses[name] = address;
  auto tunnels = VXS_TRY(start_tunnels(std::move(tunnel_options)));
  const auto connect = [&all = *tunnels](const std::string& member) { return all.connect(member); };
  auto proxy = VXS_TRY(Proxy::start({.socket_path = serve.run_dir + "/socket",
                                     .host = options.name,
                                     .request_timeout = serve.request_timeout,
                                     .connect = connect}));
  return Forwarder{std::move(tunnels), std::move(proxy)};
}

std::string daemon_socket_path(const ServeOptions& serve) {
  return serve.run_dir + '/' + client::kDaemonSocketName;
}

}  // namespace vxs::replication
