// Clients on the unix socket: accept, read, hand requests to the Server, write what their outboxes
// hold, close. Their bytes lie in the session area (daemon/transport/sessions.hh). Where a
// supervisor keeps that, it accepts the clients too; else this class does.
//
// Limits: a socket is not read while Connection::is_backed_up(). A connection is served a few
// requests per pass, so that none starves the others. A new client waits while there is no room for
// it.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <unordered_map>
#include <utility>
#include <vector>

#include "daemon/host/event_loop.hh"
#include "daemon/host/logging/rate_limiter.hh"
#include "daemon/host/process/descriptor.hh"
#include "daemon/server/server.hh"
#include "daemon/transport/grant.hh"
#include "daemon/transport/session.hh"
#include "daemon/transport/sessions.hh"
#include "store/journal/journal.hh"

namespace vxs::daemon {

/// One thread, the loop's.
class SocketServer {
 public:
  /// All outlive this object; `listen_fd` is non-blocking. With a `grant` bytes leave only while it
  /// holds.
  SocketServer(EventLoop& loop, Server& server, int listen_fd, Sessions& sessions,
               const Grant* grant = nullptr);
  ~SocketServer();
  SocketServer(const SocketServer&) = delete;
  SocketServer& operator=(const SocketServer&) = delete;

  /// At start, once, with the state recovered: the clients of the process before go on.
  void resume(const store::RecoveryReport& report);
  /// Begins to accept.
  void start();
  /// Accepts on another socket from now on. After start().
  void listen_on(int fd);
  /// The supervisor accepted a client.
  void accepted(std::uint64_t number, process::Descriptor fd);
  /// No new clients and no new requests; what is queued may still be flushed.
  void stop_reading();
  [[nodiscard]] bool is_stopping() const noexcept { return stopping_; }

  /// From now on whole requests that were read are handled however much their clients have unsent:
  /// serve_backlog() gets to all of them.
  void drain();

  /// True if a connection waits in the backlog: the loop must not sleep.
  [[nodiscard]] bool has_backlog() const noexcept { return !backlog_.empty(); }
  /// Gives a few connections their turn: a few requests each.
  void serve_backlog();
  /// Sends what the outboxes of changed connections hold, and closes what is to be closed.
  void flush();
  /// The grant was renewed: sends in the next pass what was held back.
  void granted();

 private:
  /// Warnings that clients can cause again and again. The log gets one of a kind in ten seconds.
  enum class Repeated : std::uint8_t { kNotAccepted, kNoRoom };
  void warn(Repeated kind, std::string_view sentence);

  struct Client {
    Client(Sessions& sessions, SessionSlot& slot, process::Descriptor socket)
        : fd(std::move(socket)), session(sessions, slot) {}
    process::Descriptor fd;
    Session session;
    Connection* connection = nullptr;
    Interest read;
    Interest write;
    bool reading = true;
    bool writing = false;
    /// The socket was full, so the loop waits until it is writable. Otherwise flush() just sends,
    /// because asking the kernel for room would cost two more system calls for each reply.
    bool blocked = false;
    bool ended = false;   ///< the peer sends no more
    bool broken = false;  ///< it sent nonsense, or cannot be read from any more
    /// The client takes no more replies. Its remaining requests are still carried out (A12).
    bool output_closed = false;
    bool queued = false;  ///< in backlog_
    /// The client had requests left over after the last read. Its socket is then read only from the
    /// backlog, so that a client with one request at a time does not wait for those that flood.
    bool pipelines = false;
    bool looked_up = false;  ///< its command name was looked up
  };

  void accept_clients();
  /// `number`: the supervisor's, if it accepted the client.
  void add_client(process::Descriptor fd, std::uint64_t number);
  Client& insert(std::unique_ptr<Client> client);
  void resume(Sessions::Survivor survivor, const store::RecoveryReport& report);
  void look_up(Client& client);
  void on_readable(Client& client);
  void receive(Client& client);
  /// Handles whole frames, `budget` at most.
  void serve(Client& client, std::size_t budget);
  void send(Client& client);
  /// Asked last before bytes leave, when the requests that they answer were carried out.
  [[nodiscard]] bool may_send();
  void watch_descriptor(Client& client);
  [[nodiscard]] bool may_read(const Client& client) const;
  /// For the reply to one more request.
  [[nodiscard]] bool has_room(const Client& client) const;
  /// Gives it a turn if there is a request that can be served.
  void queue(Client& client);
  void add_to_backlog(Client& client);
  void send_last(Client& client);
  [[nodiscard]] static bool is_done(const Client& client);
  void close(Client& client);
  /// Waits for what the client does next, or closes.
  void end_turn(Client& client);
  [[nodiscard]] std::size_t budget() const noexcept;

  EventLoop& loop_;
  Server& server_;      ///< takes the requests
  Delivery& delivery_;  ///< says who has output
  int listen_fd_;
  Sessions& sessions_;
  const Grant* grant_;
  Interest accepting_;
  Interest accept_again_;
  std::unordered_map<Connection*, std::unique_ptr<Client>> clients_;
  std::deque<Client*> backlog_;
  std::vector<Connection*> dirty_;  ///< reused by flush()
  /// Closed in this pass; a callback of theirs may still be running.
  std::vector<std::unique_ptr<Client>> closed_;
  std::size_t pass_left_;  ///< requests that may still be served in this pass
  bool stopping_ = false;
  bool draining_ = false;
  bool holds_back_ = false;  ///< somebody's output, since the grant ran out
  logging::RateLimiter limiter_;
};

}  // namespace vxs::daemon
