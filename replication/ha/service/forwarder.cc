#include "replication/ha/service/forwarder.hh"

#include "daemon/client/forwarding.hh"

namespace vxs::replication {

Result<Forwarder> Forwarder::start(const std::string& host, const ClientOptions& credentials,
                                   const ServeOptions& serve, const HaCopy& copy) {
  Forwarder forwarder;
  if (!serve.listen.empty()) forwarder.listen_ = VXS_TRY(parse_address(serve.listen));
  forwarder.tunnels_ =
      VXS_TRY(start_tunnels({.host = host,
                             .credentials = credentials,
                             .daemon_socket = daemon_socket_path(serve),
                             .probe_interval = serve.ttl,
                             .serve_history = std::bind_front(&HaCopy::serve, &copy)}));
  const auto connect = [&tunnels = *forwarder.tunnels_](const std::string& member) {
    return tunnels.connect(member);
  };
  forwarder.proxy_ = VXS_TRY(Proxy::start({.socket_path = serve.run_dir + "/socket",
                                           .host = host,
                                           .request_timeout = serve.request_timeout,
                                           .connect = connect}));
  return forwarder;
}

Result<void> Forwarder::update(Leader& leader) {
  const LeaderKey& key = leader.latest_seen();
  tunnels_->follow_leader(key.host, key.address, key.term);
  proxy_->set_leader(key.host, key.term);
  proxy_->set_overdraft(std::chrono::milliseconds(key.overdraft_ms));
  leader.set_leader_unreachable(tunnels_->is_leader_unreachable());
  if (members_ != leader.members()) {
    members_ = leader.members();
    tunnels_->set_members(members_);
  }
  const Member* const self = find_member(members_, leader.options().host);
  if (self == nullptr || self->address.empty()) return {};
  return tunnels_->listen(listen_.empty() ? self->address : listen_, !listen_.empty());
}

bool Forwarder::is_leader_unreachable() const {
  return tunnels_->is_leader_unreachable() || proxy_->is_leader_unreachable();
}

std::string daemon_socket_path(const ServeOptions& serve) {
  return serve.run_dir + '/' + client::kDaemonSocketName;
}

}  // namespace vxs::replication
