// Puts replies and watch events into outboxes, lets them leave when their records are safe, and
// tells the transport which connections have something to send. Backpressure handles the
// clients that do not keep up with their events.
//
// It changes neither the state nor the journal. Only the main thread uses it.
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <span>
#include <string_view>
#include <vector>

#include "daemon/server/backpressure.hh"
#include "daemon/server/domains.hh"
#include "daemon/server/record_log.hh"
#include "daemon/server/request.hh"
#include "daemon/server/watches.hh"

namespace vxs::daemon {

class Delivery {
 public:
  /// All references must outlive this object. The last two are those of ServerOptions.
  Delivery(const Watches::Connections& connections, Watches& watches, const Domains& domains,
           const transactions::Head& head, const RecordLog& log, Clock& clock, Observer& observer,
           std::size_t max_event_bytes, std::int64_t watch_event_us);

  /// Attributes the following replies and events to a request from `client`, until end_request(). A
  /// guest's request stays outstanding until they have been sent (G5).
  void begin_request(Connection& client);
  void end_request() noexcept;
  /// The guest whose request is being executed, or nullptr.
  [[nodiscard]] const Connection* causer() const noexcept { return cause_ ? requester_ : nullptr; }

  // --- replies ---------------------------------------------------------------
  /// Queues the reply to a request. If the reply waits for the journal, the connection's next
  /// request waits too (Connection::pending).
  void answer(const Request& request, const Reply& reply);
  /// Only queues the reply.
  void send_reply(Connection& connection, const protocol::Header& request, const Reply& reply);
  /// Ends Connection::Wait::kCompletion, and answers the request.
  void complete(Connection& connection, const protocol::Header& request, const Reply& reply);
  /// Whether the reply to DIRECTORY may be longer than a message, on sockets only (B0.6).
  void set_long_directories(bool allowed) noexcept { long_directories_ = allowed; }
  [[nodiscard]] bool sends_long_directories(const Connection& connection) const noexcept {
    return long_directories_ && !connection.peer().ring;
  }

  // --- events (delivery_events.cc) -------------------------------------------
  /// Queues an event that may be sent once record `required` is durable. `path` is in the form that
  /// the watcher sees (D3).
  void send_event(Connection& watcher, const store::Watch& watch, std::string_view path,
                  Seq required, EventSource source = kHostSource);
  /// The source of the events that a commit with this origin fires.
  [[nodiscard]] EventSource source_of(const store::Origin& origin) const noexcept;
  /// Call it before `changes` are applied to the head: notes the paths for fire(). `branch`: their
  /// transaction, or nullptr. Returns the present tree if fire() needs it.
  [[nodiscard]] std::optional<store::Tree> find_events(std::span<const store::Change> changes,
                                                       const transactions::Branch* branch);
  /// Queues the events of find_events(), after `commit` was applied. Of a guest's transaction it
  /// queues only as many as one pass may take: ask left_events() then.
  void fire(const store::CommitRecord& commit, const std::optional<store::Tree>& before,
            bool of_transaction);
  /// The last fire() left events for later passes: call report_later().
  [[nodiscard]] bool left_events() const noexcept {
    return !unreported_.empty() && !unreported_.back().branch;
  }
  /// Keeps the branch, which owns the events' paths, and answers END after the last event.
  void report_later(Connection& connection, const protocol::Header& end,
                    std::unique_ptr<transactions::Branch> branch);
  [[nodiscard]] bool has_unreported() const noexcept { return !unreported_.empty(); }
  /// Queues the next portion of events. REQUIRES has_unreported().
  void report_more();
  /// Queues all portions. Call it before a checkpoint of the newest state is written, because the
  /// next process does not fire the events of records that a checkpoint covers.
  void finish_events() {
    while (has_unreported()) report_more();
  }
  /// The number of events queued since the process started.
  [[nodiscard]] std::uint64_t events() const noexcept { return events_; }
  [[nodiscard]] Backpressure& backpressure() noexcept { return backpressure_; }

  // --- the end of a pass -----------------------------------------------------
  /// Lets the output leave that waited for records up to RecordLog::released().
  void release();
  /// The newest Seq up to which all records are safe and all their events are queued.
  [[nodiscard]] Seq delivered_seq() const noexcept;
  /// Replaces the contents of `out` with the sockets that got output, were released or began to
  /// close since the last call. Pointers are valid until the connection is removed.
  void take_dirty(std::vector<Connection*>& out);
  /// The same for rings, with those that were frozen or reset.
  void take_dirty_rings(std::vector<Connection*>& out);

  /// Drops all output of a ring that is frozen or reset.
  void drop_output(Connection& connection);
  /// Call it before a connection is destroyed.
  void forget(Connection& connection);

 private:
  /// The watch events of a guest's transaction that are not queued yet, because one pass queues a
  /// limited number.
  struct Unreported {
    Seq seq;
    EventSource source;
    std::vector<transactions::Fired> fired;
    store::Tree before;
    store::Tree after;
    std::size_t reported = 0;                        ///< so many of `fired` are done
    std::unique_ptr<transactions::Branch> branch{};  ///< owns the paths in `fired`
    ConnectionId connection = 0;                     ///< waits for the reply to END
    std::uint64_t ordinal = 0;                       ///< of the END request
    protocol::Header end{};                          ///< of the END request
    Cause cause{};
    bool floods = false;  ///< Backpressure::is_sustained_flood()
  };
  /// The events of record `seq` are all queued, but possibly behind output that waits for record
  /// `behind`. Until then they would not survive a crash.
  struct Gated {
    Seq seq;
    Seq behind;
  };

  /// The transport looks at the connection at the end of the pass (take_dirty()).
  void mark_dirty(Connection& connection);
  /// Ends a connection for whose output there is no memory.
  void overflow(Connection& connection);
  [[nodiscard]] std::vector<Connection*>& dirty_list(const Connection& connection) noexcept;
  /// Notes that the connection's output may depend on `required`.
  void mark_waiting(Connection& connection, Seq required);

  const Watches::Connections& connections_;
  Watches& watches_;
  const Domains& domains_;
  const transactions::Head& head_;
  const RecordLog& log_;
  Clock& clock_;
  Observer& observer_;
  Backpressure backpressure_;
  bool long_directories_ = false;
  std::vector<Connection*> dirty_;          ///< sockets with something to send
  std::vector<Connection*> dirty_rings_;    ///< rings with something to send
  std::vector<Connection*> waiting_;        ///< Connection::waiting
  std::vector<transactions::Fired> fired_;  ///< from find_events() to fire()
  std::deque<Unreported> unreported_;
  std::deque<Gated> gated_;
  Connection* requester_ = nullptr;  ///< the client whose request is being executed
  Cause cause_;                      ///< that request, if the client is a guest
  std::uint64_t events_ = 0;
  logging::RateLimiter limiter_;
};

}  // namespace vxs::daemon
