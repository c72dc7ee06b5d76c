// Queues replies and watch events in the connections' outboxes, releases them once their records
// are durable, and reports to the transport which connections have output. Clients that do not keep
// up with their events are handled by Backpressure.
//
// This class modifies neither the store nor the journal. Main thread only.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string_view>
#include <vector>

#include "daemon/server/common/record_log.hh"
#include "daemon/server/connection/request.hh"
#include "daemon/server/delivery/backpressure.hh"
#include "daemon/server/domains/domains.hh"
#include "daemon/server/watches/replayed_events.hh"
#include "daemon/server/watches/watches.hh"

namespace vxs::daemon {

/// Returns the domain to which a crash in an event for `path` is attributed. The watcher chooses
/// the token and `writer` the path, so either may be the cause. It is the watcher that requested
/// the event, but neither dom0 nor a backend can avoid watching the nodes of hostile frontends.
[[nodiscard]] DomId responsible_for_event(const Connection& watcher, DomId writer,
                                          std::string_view path);

class Delivery {
 public:
  /// All references must outlive this object. See ServerOptions for the last two parameters.
  Delivery(const Connections& connections, Watches& watches, const Domains& domains,
           const transactions::Head& head, const RecordLog& log, Clock& clock, Observer& observer,
           CrashLedger& crashes, std::size_t max_event_bytes, std::int64_t watch_event_timeout_us);

  /// Attributes the following replies and events to a request from `client`, until end_request(). A
  /// guest's request stays outstanding until they have been sent (G5).
  void begin_request(Connection& client);
  void end_request() noexcept;
  /// The guest whose request is being executed, or nullptr.
  [[nodiscard]] const Connection* requesting_guest() const noexcept {
    return request_ref_ ? requester_ : nullptr;
  }

  // --- replies ---------------------------------------------------------------
  /// Queues the reply to a request. If the reply is held for the journal, the connection's next
  /// request waits too (Connection::pending_seq). Returns the error that the client receives, if
  /// any. That can be E2BIG or ENOMEM even if `reply` is successful.
  std::optional<protocol::ErrorCode> respond(const Request& request, const Reply& reply);
  /// Queues a reply without delaying the connection's next request. Returns the same as respond().
  std::optional<protocol::ErrorCode> send_reply(Connection& connection,
                                                const protocol::Header& request,
                                                const Reply& reply);
  /// Ends Connection::Wait::kCompletion and queues the deferred reply.
  void complete(Connection& connection, const protocol::Header& request, const Reply& reply);
  /// Sets whether DIRECTORY replies on sockets may exceed the maximum payload size (B0.6).
  void set_large_directory_replies(bool allowed) noexcept { large_directory_replies_ = allowed; }
  [[nodiscard]] bool allows_large_directory_replies(const Connection& connection) const noexcept {
    return large_directory_replies_ && !connection.peer().ring;
  }

  // --- events ----------------------------------------------------------------
  /// Queues an event that may be sent once record `required` is durable. `path` is in the form that
  /// the watcher sees (D3).
  void send_event(Connection& watcher, const store::Watch& watch, std::string_view path,
                  Seq required, EventSource source = kHostSource);
  /// Fires the special event "@name", or "@name/<domid>" if `domid` is given (D18). It is sent once
  /// the newest record is durable.
  void fire_special(std::string_view name, std::optional<DomId> domid = {});
  /// Fires the events of replayed records again. See Server::refire_events().
  void refire(const ReplayedEvents& replayed);
  /// Returns whether any watch exists. If not, collect_events() and fire() can be skipped.
  [[nodiscard]] bool has_watches() const noexcept { return watches_.size() != 0; }
  /// Collects the paths for which fire() will queue events. Call it before `changes` are applied to
  /// the head. `branch` is their transaction, or nullptr. Returns the current tree if fire() will
  /// need it.
  [[nodiscard]] std::optional<store::Tree> collect_events(std::span<const store::Change> changes,
                                                          const transactions::Branch* branch);
  /// Queues the events from collect_events() after `commit` has been applied.
  void fire(const store::CommitRecord& commit, const std::optional<store::Tree>& before);
  /// The number of events queued since the process started.
  [[nodiscard]] std::uint64_t event_count() const noexcept { return event_count_; }
  /// Like event_count(), but includes the events that were merged or dropped.
  [[nodiscard]] std::uint64_t fired_count() const noexcept { return fired_count_; }
  [[nodiscard]] Backpressure& backpressure() noexcept { return backpressure_; }

  // --- end of a loop iteration -----------------------------------------------
  /// Releases the output that was held for records up to RecordLog::released_seq().
  void release();
  /// Replaces the contents of `out` with the socket connections that have new or newly released
  /// output, or have started closing, since the last call. Each pointer is valid until its
  /// connection is removed.
  void take_dirty(std::vector<Connection*>& out);
  /// Like take_dirty(), but for rings. Also includes rings that were disabled or reset.
  void take_dirty_rings(std::vector<Connection*>& out);

  /// Discards all output of a ring that is being disabled or reset.
  void drop_output(Connection& connection);
  /// Must be called before a connection is destroyed.
  void remove_connection(Connection& connection);

 private:
  /// Implements send_event() for a watcher that receives events.
  void queue_event(Connection& watcher, const store::Watch& watch, std::string_view path,
                   Seq required, EventSource source);
  /// Queues the events of one commit. Those of a guest's commit are limited by an EventBudget.
  void queue_events(std::span<const transactions::FiredPath> fired, const store::Tree& before,
                    const store::Tree& after, Seq required, EventSource source);
  void refire(const ReplayedEvents::Event& event);
  /// The source of the events that a commit with this origin fires.
  [[nodiscard]] EventSource source_of(const store::Origin& origin) const noexcept;
  /// Lists the connection for the next take_dirty() or take_dirty_rings().
  void mark_dirty(Connection& connection);
  /// Closes a connection whose output cannot be stored for lack of memory.
  void close_on_overflow(Connection& connection);
  [[nodiscard]] std::vector<Connection*>& dirty_list(const Connection& connection) noexcept;
  /// Records that the connection has output that may be held for record `required`.
  void mark_waiting(Connection& connection, Seq required);

  Watches& watches_;
  const Domains& domains_;
  const transactions::Head& head_;
  const RecordLog& log_;
  Clock& clock_;
  Observer& observer_;
  CrashLedger& crashes_;
  Backpressure backpressure_;
  bool large_directory_replies_ = false;
  std::vector<Connection*> dirty_;              ///< sockets with output to send
  std::vector<Connection*> dirty_rings_;        ///< rings with output to send
  std::vector<Connection*> waiting_;            ///< those with Connection::waiting_for_journal
  std::vector<transactions::FiredPath> fired_;  ///< passed from collect_events() to fire()
  Connection* requester_ = nullptr;             ///< the client whose request is being executed
  RequestRef request_ref_;                      ///< that request, if the client is a guest
  std::uint64_t event_count_ = 0;
  std::uint64_t fired_count_ = 0;
  logging::RateLimiter limiter_;
};

}  // namespace vxs::daemon
