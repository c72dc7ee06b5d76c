// Puts replies and watch events into outboxes, lets them leave when their records are safe, and
// tells the transport which connections have something to send. It also deals with clients that do
// not read their events (conformance D14 to D16, G5, G6).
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

  /// The replies and events from now on come from a request of the guest `causer`, which waits
  /// until they are read (G5). Call end_cause() when the request is carried out.
  void begin_cause(const Connection& causer);
  void end_cause() noexcept;
  /// nullptr: no guest's request is being carried out.
  [[nodiscard]] const Connection* causer() const noexcept;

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
  /// Queues an event that may leave when the record `required` is safe. Drops it if it does not fit
  /// a message (B9), or if the same event is queued already (D14).
  void send_event(Connection& watcher, const store::Watch& watch, std::string_view path,
                  Seq required);
  /// Call it before `changes` are applied to the head: notes the paths for fire(). `branch`: their
  /// transaction, or nullptr. Returns the present tree if fire() needs it.
  [[nodiscard]] std::optional<store::Tree> find_events(std::span<const store::Change> changes,
                                                       const transactions::Branch* branch);
  /// Queues the events of find_events(), after the commit `seq`. Of a guest's transaction it queues
  /// only as many as one pass may take: ask left_events() then.
  void fire(Seq seq, const std::optional<store::Tree>& before, bool of_transaction);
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
  /// Call it several times a second: drops old events, and finds rings that are stuck (D15, G5).
  void look_at_unread_events();
  void set_watch_event_us(std::int64_t timeout) noexcept { watch_event_us_ = timeout; }
  [[nodiscard]] std::uint64_t events() const noexcept { return events_; }
  [[nodiscard]] std::uint64_t expired_events() const noexcept { return expired_events_; }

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
    std::vector<transactions::Fired> fired;
    store::Tree before;
    store::Tree after;
    std::size_t reported = 0;                        ///< so many of `fired` are done
    std::unique_ptr<transactions::Branch> branch{};  ///< owns the paths in `fired`
    ConnectionId connection = 0;                     ///< waits for the reply to END
    std::uint64_t ordinal = 0;                       ///< of the END request
    protocol::Header end{};                          ///< of the END request
    Cause cause{};
  };
  /// Warnings that clients can cause again and again. The log gets one of a kind in ten seconds.
  enum class Repeated : std::uint8_t { kNoMemory, kUnread };

  void warn(Repeated kind, std::string_view sentence);
  /// The transport looks at the connection at the end of the pass (take_dirty()).
  void mark_dirty(Connection& connection);
  /// Ends a connection for whose output there is no memory.
  void overflow(Connection& connection);
  [[nodiscard]] std::vector<Connection*>& dirty_list(const Connection& connection) noexcept;
  /// Notes that the connection's output may depend on `required`.
  void mark_waiting(Connection& connection, Seq required);
  void queue_event(Connection& connection, std::string_view token, std::string_view path,
                   Outbox::EventTerms terms);
  /// Whether the connection would have too many unread events with one more of `bytes`.
  [[nodiscard]] bool leaves_too_much(const Connection& connection, std::size_t bytes,
                                     bool by_others) const;
  /// Queues an event with its own path for each watch of the connection: Connection::summary.
  void add_summary(Connection& connection, Seq required);
  void drop_old_events(Connection& connection, std::int64_t until_us);

  const Watches::Connections& connections_;
  Watches& watches_;
  const Domains& domains_;
  const transactions::Head& head_;
  const RecordLog& log_;
  Clock& clock_;
  Observer& observer_;
  const std::size_t max_event_bytes_;
  std::int64_t watch_event_us_;
  bool long_directories_ = false;
  std::vector<Connection*> dirty_;          ///< sockets with something to send
  std::vector<Connection*> dirty_rings_;    ///< rings with something to send
  std::vector<Connection*> waiting_;        ///< Connection::waiting
  std::vector<Connection*> expiring_;       ///< Connection::expiring
  std::vector<transactions::Fired> fired_;  ///< from find_events() to fire()
  std::deque<Unreported> unreported_;
  /// While a guest's request is carried out: the request, and its connection.
  Cause cause_;
  const Connection* causer_ = nullptr;
  std::uint64_t events_ = 0;
  std::uint64_t expired_events_ = 0;  ///< D15
  logging::RateLimiter limiter_;
};

}  // namespace vxs::daemon
