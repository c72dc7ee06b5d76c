// Serves guests over their Xenstore rings: reads requests, passes them to the Server, and writes
// replies and watch events (conformance items A15..A27). SocketServer is the equivalent for
// sockets.
//
// The Server and the RingServer depend on each other, so set them up in this order:
// 1. RingServer rings(loop, hypervisor);
// 2. Server server(..., rings);
// 3. rings.start(server, recovered);
//
// In each loop iteration, call serve_backlog(), server.end_iteration() and flush(), in that order.
// Destroy the RingServer before the hypervisor. The Server may be destroyed before both.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>
#include <vector>

#include "daemon/logging/rate_limiter.hh"
#include "daemon/loop/event_loop.hh"
#include "daemon/server/connection/rings.hh"
#include "daemon/server/server.hh"
#include "daemon/transport/ring.hh"
#include "daemon/transport/ring_resets.hh"
#include "daemon/transport/sessions.hh"
#include "daemon/xen/hypervisor.hh"
#include "store/base/result.hh"
#include "store/migration/live_connection.hh"

namespace vxs::daemon {

/// In each loop iteration a few rings get a turn, and each turn executes a few requests. The ring
/// that has used the least time goes first, so that a quiet guest does not wait behind busy ones. A
/// ring is not read while Connection::is_backed_up() is true. Main thread only.
class RingServer final : public Rings {
 public:
  /// `loop` and `hypervisor` must outlive this object.
  RingServer(EventLoop& loop, Hypervisor& hypervisor);
  /// Unbinds the ports, unless they are borrowed.
  ~RingServer() override;
  /// The ports are only borrowed while a takeover can be undone, because the previous daemon's
  /// state refers to them by number.
  void set_owns_ports(bool owns_ports) {
    owns_ports_ = owns_ports;
    hypervisor_.hold_unclaimed(!owns_ports);
  }

  /// The sessions and the results of recovery. All must outlive the RingServer.
  struct RecoveryContext {
    Sessions& sessions;
    const store::RecoveryReport& report;
    RingResets& resets;
  };
  /// Starts listening for event channel notifications. Call it once, before attach().
  void start(Server& server, const RecoveryContext& recovered);
  /// Resumes the sessions of the previous process, including those of rings that cannot be attached
  /// yet, and closes the slots of domains that no longer exist. Call it once, after
  /// Server::recover().
  void resume();

  /// Calls `on_change` when Xen reports a domain state change (VIRQ_DOM_EXC), at most once per loop
  /// iteration. Also calls it immediately, because Xen does not report earlier changes. The error
  /// is an errno value.
  [[nodiscard]] HypervisorResult<void> watch_domains(std::function<void()> on_change);

  /// Maps the store domain's own ring and binds its port, like attach() (A24). The caller then
  /// serves it as an ordinary ring of `domid`, on a privileged connection. The error is an errno
  /// value.
  [[nodiscard]] HypervisorResult<Port> attach_store_ring(DomId domid);

  // --- Rings interface ---------------------------------------------------------
  [[nodiscard]] Result<Port, AttachError> attach(DomId domid, Port remote_port,
                                                 bool honour_page_port) override;
  [[nodiscard]] bool was_replaced(DomId domid, Port remote_port) override;
  [[nodiscard]] bool is_connected(DomId domid) override;
  [[nodiscard]] bool domain_exception_pending() override;
  void serve(DomId domid, Connection& connection, StartMode mode) override;
  void buffer_output(DomId domid, Connection& connection) override;
  void reintroduce(DomId domid, Port remote_port) override;
  void reset(DomId domid) override;
  void detach(DomId domid) override;
  void set_throttled(DomId domid, bool throttled) override;
  void save_credit_deficit(DomId domid, std::uint32_t credit_refill_time) override;
  void reset_recorded(DomId domid, Seq seq) override;

  // --- event loop interface ----------------------------------------------------
  /// Stops reading new requests. Partly consumed requests are still read to completion, and replies
  /// are still written.
  void stop_reading();
  /// Returns whether any ring has unwritten replies or events, or a partly consumed request.
  [[nodiscard]] bool has_pending_io() const;
  /// Returns whether any ring is waiting for a turn, in which case the event loop must not block.
  [[nodiscard]] bool has_backlog() const noexcept { return !backlog_.empty(); }
  /// Returns whether the next turn may be slow, in which case pending replies should be sent first.
  [[nodiscard]] bool next_turn_is_slow() const {
    return !backlog_.empty() && backlog_.front().ring->is_slow;
  }
  /// Gives a turn to a few of the waiting rings.
  void serve_backlog();
  /// Writes replies and events to the rings, and signals their guests.
  void flush();

  /// Copies the indices from each ring page into its slot, because a guest that resets its ring may
  /// have changed them. Also republishes the features, which was_replaced() relies on. Call it
  /// before Sessions::save().
  void record_indices();

  /// Prepares the rings for handover to another daemon, which inherits the event channels: unmasks
  /// the ports, unbinds VIRQ_DOM_EXC, and withdraws all features except `features` (A19). Returns
  /// each ring's port, unhandled input and unsent output.
  [[nodiscard]] std::vector<store::migration::LiveConnection> hand_over(std::uint32_t features);

  /// Checks the next `count` rings for requests, in case a notification was lost (A27). The daemon
  /// covers every ring once in 20 s.
  void scan(std::size_t count);

  /// Queues the rings in poll_queue_ that are due. Called by a timer.
  void poll_due_rings();

  [[nodiscard]] std::size_t ring_count() const noexcept { return rings_.size(); }

  /// Describes why a ring is not being served.
  struct Outage {
    bool disabled = false;      ///< true after a ring violation; false if it could not be attached
    std::int64_t since_us = 0;  ///< wall clock; never before the start of this process
    std::string cause;
  };
  /// For a domain that should have a ring, returns its outage, or nullopt if the ring is served.
  [[nodiscard]] std::optional<Outage> outage(DomId domid) const;

 private:
  /// The reason for disabling a ring: an error code for the guest and a description for the log.
  struct RingViolation {
    RingError error;
    std::string_view description;
    protocol::ErrorCode reason = protocol::ErrorCode::kInval;  ///< for the history
  };

  /// A ring that is waiting for a turn. Turns are ordered by time used and then by arrival (A11).
  struct Turn {
    std::pair<std::int64_t, std::uint64_t> order;
    Ring* ring = nullptr;

    struct Later {
      bool operator()(const Turn& a, const Turn& b) const noexcept { return a.order > b.order; }
    };
  };

  /// A session that is not connected to a ring page yet.
  struct WaitingSession {
    Connection* connection = nullptr;
    std::unique_ptr<Session> session;
    bool needs_reset = false;      ///< the ring indices must be reset
    bool needs_resume = false;     ///< inherited from the previous process; see resume_session()
    bool from_checkpoint = false;  ///< saved by the previous daemon at a clean shutdown
  };

  // Creating and resuming sessions.
  /// Finds or creates the session of a ring's connection. Returns nullopt if out of slots or
  /// memory.
  [[nodiscard]] std::optional<WaitingSession> take_session(Connection& connection, StartMode mode);
  [[nodiscard]] SessionSlot* add_slot(const Connection& connection, Seq reset_seq);
  /// Assigns a session to a ring. Returns true if the session is new, so that the ring indices must
  /// be reset, or nullopt if out of memory.
  [[nodiscard]] std::optional<bool> open_session(Ring& ring, StartMode mode);
  /// Replaces a ring's session with a new one that contains only its unsent watch events. Returns
  /// false if out of memory.
  [[nodiscard]] bool replace_session(Ring& ring);
  /// Restores open transactions, and replies to a request that the previous process executed but
  /// did not reply to.
  void resume_session(Connection& connection, Session& session);
  void resume(Ring& ring);
  void close_session(Session& session);

  [[nodiscard]] Ring* find(DomId domid) const;
  [[nodiscard]] HypervisorResult<Port> add(DomId domid, std::unique_ptr<RingPage> page,
                                           Port remote_port);
  /// Reads a batch of pending ports, queues their rings and records VIRQ_DOM_EXC. Returns whether
  /// more ports may be pending.
  bool read_events();
  void handle_event(Port port);
  /// Unbinds the port of a ring, if it has one.
  void unbind(Ring& ring);
  /// Unmasks the ports in unmask_list_ with one system call.
  void unmask_ports();
  void on_events();
  /// Adds a ring to backlog_.
  void queue(Ring& ring);
  /// Writes output, then executes up to `budget` requests, stopping at `deadline_us` (monotonic).
  void run_turn(Ring& ring, std::size_t budget, std::int64_t deadline_us);
  void read(Ring& ring, std::size_t budget, std::int64_t deadline_us);
  void write(Ring& ring);
  /// Requeues the ring if it has more requests; otherwise lists its port for unmasking, to await
  /// the next signal.
  void finish_turn(Ring& ring);
  /// Adds a ring to poll_queue_, with exponential backoff.
  void schedule_poll(Ring& ring);
  void cancel_poll(Ring& ring);
  /// Arms poll_timer_ for the earliest entry of poll_queue_.
  void arm_poll_timer();
  [[nodiscard]] bool may_read(const Ring& ring) const;
  [[nodiscard]] bool reconnect_requested(const Ring& ring) const;
  /// Returns whether the guest requests a reconnect and its journal quota allows recording the
  /// reset.
  [[nodiscard]] bool may_reconnect(const Ring& ring) const;
  void reconnect(Ring& ring);
  /// Resets the slot's streams and the ring indices, and reports this to the guest through the
  /// `error` and `connection` fields of the page. The last journal record must be the cause of the
  /// reset.
  void reset_ring(Ring& ring);
  void disable_ring(Ring& ring, const RingViolation& violation);
  /// Disables the ring of a guest that has reached the limit on crashes. First rejects its poison
  /// request, if it has one.
  void disable_for_crashes(Ring& ring);
  /// Calls `function` as work for the client of `connection` (see CrashLedger).
  void work_for(const Connection& connection, Work work, const auto& function) {
    server_->crashes().run(connection.responsible_domain(), work, function);
  }
  void schedule_notify(Ring& ring);
  void notify(Ring& ring);
  void warn(DomId domid, std::string_view message);
  /// Records why a ring could not be attached. Repeated failures keep the time of the first one.
  void record_attach_failure(DomId domid, std::string cause);

  EventLoop& loop_;
  Hypervisor& hypervisor_;
  Server* server_ = nullptr;
  std::optional<RecoveryContext> recovered_;  ///< set by start()
  bool resumed_ = false;
  bool owns_ports_ = true;
  EventHandle events_;
  std::function<void()> domains_changed_;
  std::optional<Port> virq_;
  bool virq_pending_ = false;  ///< VIRQ_DOM_EXC was read, but domains_changed_ has not run yet
  EventHandle virq_timer_;     ///< calls on_events() if the VIRQ was read elsewhere
  std::map<DomId, std::unique_ptr<Ring>> rings_;
  std::map<DomId, WaitingSession>
      waiting_sessions_;  ///< sessions of rings that cannot be attached yet
  std::unordered_map<Port, Ring*> by_port_;
  std::unordered_map<const Connection*, Ring*> by_connection_;
  std::vector<Turn> backlog_;        ///< a heap, with the next turn at the front
  std::uint64_t queue_counter_ = 0;  ///< incremented whenever a ring is queued
  /// The total time used by the ring that had the most recent turn. When an idle ring is queued,
  /// its `used_us` is raised to this value, so that it cannot build up priority while idle.
  std::int64_t min_used_us_ = 0;
  /// Rings to poll, ordered by due time. Polling is needed because Linux does not always signal
  /// after writing the rest of a request or freeing space for a reply. Rings whose reply is
  /// deferred for lack of memory are also polled.
  std::set<std::pair<std::int64_t, Ring*>> poll_queue_;
  EventHandle poll_timer_;                         ///< armed while poll_queue_ is not empty
  std::optional<std::int64_t> poll_timer_due_us_;  ///< when poll_timer_ fires
  std::vector<Ring*> notify_list_;  ///< rings to signal at the end of the loop iteration
  std::vector<Port> unmask_list_;   ///< ports to unmask at the end of the loop iteration
  /// Rings detached during this loop iteration. They are destroyed at its end, because a function
  /// further up the stack may still be using them (J22, XSA-233, XSA-425).
  std::vector<std::unique_ptr<Ring>> detached_;
  std::vector<Connection*> dirty_;  ///< reused by flush()
  /// The most recent failure of each ring. outage() checks whether it still applies.
  std::map<DomId, Outage> outages_;
  std::int64_t started_us_ = 0;  ///< wall clock
  DomId next_scan_ = 0;
  bool stopping_ = false;
  logging::RateLimiter limiter_;
};

}  // namespace vxs::daemon
