// Carries connections between the machines of a pool, each as one gRPC stream. Both sides
// authenticate with their etcd client certificates: the caller's common name must be a member's
// name, and the server's certificate must be valid for its name. A connection ends at the daemon
// of an HA store, or at a history.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <stop_token>
#include <string>
#include <vector>

#include "replication/grpc/client.hh"
#include "replication/pool/members.hh"
#include "replication/pool/upstream.hh"
#include "store/base/result.hh"

namespace vxs::replication {

struct TunnelOptions {
  std::string host;  ///< name of this member
  /// Without a certificate, the tunnels are neither encrypted nor authenticated. As with etcd, that
  /// requires loopback addresses or `insecure`.
  ClientOptions credentials;
  std::string daemon_socket{};  ///< where the members' connect() ends; empty to refuse it
  std::chrono::milliseconds probe_interval{};  ///< also the timeout of a probe
  /// Returns the other end for a member's open_history(), or the reason for a refusal. It is called
  /// on many threads, and `name` is untrusted. The result is destroyed when the tunnel closes.
  std::function<Result<Upstream>(const std::string& name)> serve_history{};
};

/// connect() and open_history() may be called on any thread, and the other functions on one. The
/// destructor closes the incoming tunnels.
class Tunnels {
 public:
  virtual ~Tunnels() = default;
  /// Accepts tunnels at `address` instead of at the previous one. Unless `is_exact` is set or it is
  /// an IP address of this machine, its port is opened on all interfaces. Repeat the call, because
  /// the address may be assigned later. Fails if the port is in use, or with Error::Kind::kInvalid
  /// if the address needs TLS.
  [[nodiscard]] virtual Result<void> listen(std::string address, bool is_exact) = 0;
  /// Sets the hosts that may connect, and closes the tunnels of all others.
  virtual void set_members(const std::vector<Member>& members) = 0;
  /// Sets the host to connect to, and starts a probe if one is due. Call this several times per
  /// probe interval. It does not block.
  virtual void follow_leader(const std::string& name, const std::string& address,
                             std::uint64_t term) = 0;
  /// Returns whether the last two probes of that host have failed.
  [[nodiscard]] virtual bool is_leader_unreachable() const = 0;
  /// Connects to the daemon of `member`, which must be this host or the leader, without blocking.
  /// The result must not outlive this object.
  [[nodiscard]] virtual Upstream connect(const std::string& member) = 0;
  /// Connects to TunnelOptions::serve_history of `peer`, and waits up to five seconds for it to
  /// accept. The socket is blocking, and supports shutdown(SHUT_WR). The result must not outlive
  /// this object. Errors: kRejected with the peer's reason, kIo if it is unreachable.
  [[nodiscard]] virtual Result<Upstream> open_history(const Member& peer, const std::string& name,
                                                      const std::stop_token& stop) = 0;
};

/// Fails if the credentials are invalid (Error::Kind::kInvalid) or unreadable.
[[nodiscard]] Result<std::unique_ptr<Tunnels>> start_tunnels(TunnelOptions options);

}  // namespace vxs::replication
