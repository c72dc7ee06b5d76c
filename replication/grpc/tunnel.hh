// Carries connections between the members of an HA store, each as one gRPC stream. Both sides
// authenticate with their etcd client certificates: the caller's common name must be a member's
// name, and the leader's certificate must be valid for its name.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>

#include "replication/grpc/client.hh"
#include "replication/proxy/proxy.hh"
#include "store/base/result.hh"

namespace vxs::replication {

struct TunnelOptions {
  std::string host;                              ///< name of this member
  std::map<std::string, std::string> addresses;  ///< "host:port" of all members, by name
  /// Without a certificate, the tunnels are neither encrypted nor authenticated. As with etcd, that
  /// requires loopback addresses or `insecure`.
  ClientOptions credentials;
  std::string daemon_socket;  ///< where incoming tunnels end
};

/// Thread-safe. The destructor closes the incoming tunnels.
class Tunnels {
 public:
  virtual ~Tunnels() = default;
  /// Connects to the daemon of `member`, which may be this host, without blocking. The result must
  /// not outlive this object.
  [[nodiscard]] virtual Upstream connect(const std::string& member) = 0;
};

/// Starts accepting tunnels on this member's port: on all interfaces, unless its address is a
/// loopback address. Fails if the credentials are invalid (Error::Kind::kInvalid) or unreadable, or
/// if the port is in use.
[[nodiscard]] Result<std::unique_ptr<Tunnels>> start_tunnels(TunnelOptions options);

}  // namespace vxs::replication
