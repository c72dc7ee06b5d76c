// Serves clients on the Unix socket: accepts them, reads requests, passes these to the Server,
// writes the output and closes connections. Input and output are buffered in the session area
// (daemon/transport/sessions.hh). If a supervisor holds the area, it also accepts the clients;
// otherwise this class does.
//
// Flow control: a socket is not read while Connection::is_backed_up() is true. Each connection gets
// only a few requests per loop iteration, so that it cannot starve the others. New clients wait in
// the listen queue while no slot is free.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <unordered_map>
#include <utility>
#include <vector>

#include "daemon/logging/rate_limiter.hh"
#include "daemon/loop/event_loop.hh"
#include "daemon/process/peer_process.hh"
#include "daemon/server/server.hh"
#include "daemon/transport/lease.hh"
#include "daemon/transport/session.hh"
#include "daemon/transport/sessions.hh"
#include "store/base/descriptor.hh"
#include "store/journal/journal.hh"

namespace vxs::daemon {

/// Main thread only.
class SocketServer {
 public:
  /// All arguments must outlive this object, and `listen_fd` must be non-blocking. If `lease` is
  /// given, output is sent only while the lease is valid.
  SocketServer(EventLoop& loop, Server& server, int listen_fd, Sessions& sessions,
               const Lease* lease = nullptr);
  ~SocketServer();
  SocketServer(const SocketServer&) = delete;
  SocketServer& operator=(const SocketServer&) = delete;

  /// Resumes the clients of the previous process. Call it once at start-up, after recovery.
  void resume(const store::RecoveryReport& report);
  /// Starts accepting clients.
  void start();
  /// Accepts clients in this process from now on, because no supervisor does.
  void accept_directly();
  /// Switches to a different listening socket. Call it only after start().
  void listen_on(int fd);
  /// Adds a client that the supervisor has accepted.
  void on_accepted(std::uint64_t number, Descriptor fd);
  /// Stops accepting clients and reading requests. Queued output can still be flushed.
  void stop_reading();
  /// Closes the forwarded connections that have received all their output, with
  /// client::kShutdownEvent. Call it after stop_reading(). Returns false if there are none.
  bool dismiss_forwarded_clients();
  [[nodiscard]] bool is_stopping() const noexcept { return stopping_; }
  [[nodiscard]] bool has_clients() const noexcept { return !clients_.empty(); }

  /// Disables backpressure, so that serve_backlog() executes all complete requests that have
  /// already been read, regardless of how much unsent output their clients have.
  void drain();

  /// Returns whether any connection is waiting for a turn, in which case the loop must not block.
  [[nodiscard]] bool has_backlog() const noexcept { return !backlog_.empty(); }
  /// Returns the number of requests that socket clients have made.
  [[nodiscard]] std::uint64_t request_count() const noexcept { return request_count_; }
  /// Gives a few connections a turn of a few requests each.
  void serve_backlog();
  /// Sends the output of all connections marked dirty, and closes those that are finished.
  void flush();
  /// Call when the lease is renewed. Withheld output is sent in the next loop iteration.
  void on_lease_renewed();

 private:
  /// Warnings that clients can trigger repeatedly. Each kind is logged at most once in ten seconds.
  enum class WarningKind : std::uint8_t { kAcceptFailed, kNoSlot, kNoMemory };
  void warn(WarningKind kind, std::string_view message);

  struct Client {
    Client(Sessions& sessions, SessionSlot& slot, Descriptor socket)
        : fd(std::move(socket)), session(sessions, slot) {}
    Descriptor fd;
    Session session;
    Connection* connection = nullptr;
    EventHandle read;
    EventHandle write;
    bool reading = true;
    bool writing = false;
    /// The socket was full, so the loop waits for it to become writable. Otherwise flush() sends
    /// directly, because polling first would cost two extra system calls per reply.
    bool blocked = false;
    bool input_closed = false;  ///< the peer has closed its sending side
    bool broken = false;        ///< protocol violation or read error
    /// The client no longer accepts replies. Its remaining requests are still executed (A12).
    bool output_closed = false;
    bool lacks_memory = false;  ///< not read until receive_retry_timer_ fires
    bool queued = false;        ///< in backlog_
    /// The client had unhandled requests after the last read. Its socket is then read only from the
    /// backlog, so that clients that send one request at a time do not wait behind flooding ones.
    bool is_pipelining = false;
    bool command_known = false;  ///< the command name has been looked up
    std::int32_t sender = 0;     ///< the pid that sent the first request, if the kernel reported it
    std::optional<process::CallingProcess> caller;  ///< looked up when a request is first sampled
  };

  void accept_clients();
  /// `number` is the client number assigned by the supervisor, if the supervisor accepted the
  /// client.
  void add_client(Descriptor fd, std::uint64_t number);
  Client& register_client(std::unique_ptr<Client> client);
  void resume(Sessions::RestoredClient restored, const store::RecoveryReport& report);
  /// Identifies the client when `request` is its first one.
  void look_up_command(Client& client, const protocol::DecodeResult& request);
  void set_process(Client& client, std::int32_t pid);
  /// Call it before the reply is sent, because the process may then exit.
  void sample_caller(Client& client);
  void on_readable(Client& client);
  void receive(Client& client);
  /// Executes up to `budget` complete requests.
  void serve(Client& client, std::size_t budget);
  void send(Client& client);
  /// Checks the lease. Must be called after executing requests and immediately before sending.
  [[nodiscard]] bool may_send();
  void update_polling(Client& client);
  [[nodiscard]] bool may_read(const Client& client) const;
  /// Returns whether the client's outbox can take the reply to another request.
  [[nodiscard]] bool has_output_capacity(const Client& client) const;
  /// Adds the client to the backlog if it has a request that can be executed now.
  void queue(Client& client);
  void add_to_backlog(Client& client);
  void send_final_output(Client& client);
  [[nodiscard]] static bool is_done(const Client& client);
  void close(Client& client);
  /// Updates the events that the loop polls for on this client, or closes it if it is finished.
  void end_turn(Client& client);
  /// Returns the number of requests that one client may execute in its next turn.
  [[nodiscard]] std::size_t budget() const noexcept;

  EventLoop& loop_;
  Server& server_;      ///< executes the requests
  Delivery& delivery_;  ///< tracks which connections have output
  int listen_fd_;
  Sessions& sessions_;
  const Lease* lease_;
  EventHandle accepting_;
  EventHandle accept_retry_timer_;
  EventHandle receive_retry_timer_;
  std::unordered_map<Connection*, std::unique_ptr<Client>> clients_;
  std::deque<Client*> backlog_;
  std::vector<Connection*> dirty_;  ///< reused by flush()
  /// Clients closed in this loop iteration. One of their callbacks may still be running.
  std::vector<std::unique_ptr<Client>> closed_;
  std::size_t remaining_budget_;  ///< requests left in this loop iteration
  std::uint64_t request_count_ = 0;
  bool accepts_directly_ = false;
  bool stopping_ = false;
  bool draining_ = false;
  bool output_withheld_ = false;  ///< some output was withheld because the lease expired
  logging::RateLimiter limiter_;
  process::CommandNameReader parent_names_;
  process::ScriptNames script_names_;
};

}  // namespace vxs::daemon
