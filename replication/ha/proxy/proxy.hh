// Accepts the clients of an HA store on a background thread, and keeps each client's ProxySession
// connected to the current leader.
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <list>
#include <memory>
#include <string>
#include <thread>

#include "daemon/logging/rate_limiter.hh"
#include "daemon/loop/event_loop.hh"
#include "daemon/process/listen_socket.hh"
#include "daemon/process/peer_process.hh"
#include "replication/ha/proxy/proxy_session.hh"
#include "replication/pool/upstream.hh"
#include "store/base/descriptor.hh"
#include "store/base/result.hh"

namespace vxs::replication {

struct ProxyOptions {
  std::string socket_path;
  std::string host;  ///< name of this member
  std::chrono::milliseconds request_timeout{};
  /// Connects to the daemon of a member. Called on the proxy's thread, and must not block.
  std::function<Upstream(const std::string& member)> connect;
};

class Proxy {
 public:
  /// Fails if the socket is in use or cannot be created.
  [[nodiscard]] static Result<std::unique_ptr<Proxy>> start(ProxyOptions options);
  /// Closes all clients.
  ~Proxy();
  Proxy(const Proxy&) = delete;
  Proxy& operator=(const Proxy&) = delete;

  /// Moves all clients to `member`, unless it is already the leader with this term. Cheap in that
  /// case. Call it from one thread only.
  void set_leader(const std::string& member, std::uint64_t term);
  /// Sets the overdraft for all sessions; see ProxySession::set_overdraft(). Thread-safe.
  void set_overdraft(std::chrono::milliseconds overdraft);
  /// Returns whether a client has failed to reach the current leader for a whole request timeout,
  /// and none has succeeded since. Thread-safe.
  [[nodiscard]] bool is_leader_unreachable() const noexcept { return is_leader_unreachable_; }

 private:
  using Time = ProxySession::Time;
  /// A socket and its events.
  struct Endpoint {
    Descriptor socket;
    daemon::EventHandle readable, writable;
  };
  struct Client;

  Proxy(ProxyOptions options, process::ListenSocket listener);
  void accept_client();
  void check_listener();
  void change_leader(const std::string& member);
  void on_client_readable(Client& client);
  void on_daemon_readable(Client& client);
  /// Advances the session, sends its output and updates its events. May destroy `client`.
  void serve(Client& client);
  void connect(Client& client, Time now);
  void close_upstream(Client& client, Time now);
  void warn(const std::string& message);

  const ProxyOptions options_;
  std::pair<std::string, std::uint64_t> announced_leader_;  ///< used by set_leader() only

  std::atomic<bool> is_leader_unreachable_ = false;
  std::atomic<Time> overdraft_{};

  // The remaining members belong to the proxy's thread.
  process::ListenSocket listener_;
  daemon::EventLoop loop_;
  daemon::EventHandle accepting_, listener_timer_;
  std::list<Client> clients_;
  std::string leader_;  ///< empty if unknown
  Time leader_since_{};
  logging::RateLimiter limiter_;
  process::CommandNameReader command_names_;
  bool is_stopping_ = false;
  std::thread thread_;
};

}  // namespace vxs::replication
