// Operations on all clients at once, whether they use a socket or a ring: sending their output, and
// bringing their I/O to rest before a shutdown or an update.
#pragma once

#include <string>

#include "daemon/loop/event_loop.hh"
#include "daemon/server/common/clock.hh"
#include "daemon/server/server.hh"
#include "daemon/supervisor/client/client.hh"
#include "daemon/transport/lease.hh"
#include "daemon/transport/ring_server.hh"
#include "daemon/transport/sessions.hh"
#include "daemon/transport/socket_server.hh"
#include "store/journal/journal.hh"

namespace vxs::daemon {

/// Main thread only. No method may be called during a request.
class Transports {
 public:
  /// The referenced objects must outlive this object.
  struct Dependencies {
    EventLoop& loop;
    Clock& clock;
    Server& server;
    store::Journal& journal;
    Sessions& sessions;
    SocketServer& sockets;
    RingServer* rings;               ///< nullptr without Xen
    Lease* lease;                    ///< nullptr except in an HA store
    supervisor::Client& supervisor;  ///< receives heartbeats during long waits
  };
  explicit Transports(const Dependencies& deps) : deps_(deps) {}
  Transports(const Transports&) = delete;
  Transports& operator=(const Transports&) = delete;

  /// Starts accepting socket clients and receiving lease renewals.
  void start();
  /// True if a client has requests that are waiting for a turn.
  [[nodiscard]] bool has_backlog() const {
    return deps_.sockets.has_backlog() || (deps_.rings != nullptr && deps_.rings->has_backlog());
  }
  /// Releases and sends the replies and watch events whose records are durable.
  void flush();
  /// Waits up to two seconds until all records are durable, and sends the replies and watch events
  /// held for them. Returns false if some records did not become durable in time. Records become
  /// durable asynchronously only in an HA store.
  [[nodiscard]] bool sync_and_flush();

  /// Executes the requests that have already been read, for up to a second, regardless of how much
  /// unsent output their clients have.
  void finish_backlog();
  /// Stops accepting clients and reading requests. Queued output can still be flushed.
  void stop_reading();
  /// Waits briefly for guests to read their replies, because a partly transferred message is lost
  /// if the final checkpoint cannot be written.
  void drain_rings();
  /// Serialises the in-flight data of the rings for the final checkpoint. The session area cannot
  /// preserve that data, because the supervisor that holds it exits too. Returns an empty string
  /// without Xen. The rings must not be read or written afterwards.
  [[nodiscard]] std::string save_rings();

 private:
  void receive_lease();

  const Dependencies deps_;
  EventHandle lease_readable_;
};

}  // namespace vxs::daemon
