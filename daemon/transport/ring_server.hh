// Serves guests on their rings, as SocketServer does clients on the socket: reads requests, hands
// them to the Server, and writes replies and watch events. Conformance A15..A27.
//
// The Server needs the rings and the rings need the Server, so construct them in this order:
//   RingServer rings(loop, hypervisor);  Server server(…, rings);  rings.start(server);
// In each pass of the loop call serve_backlog(), then server.end_of_pass(), then flush(). Destroy
// the RingServer before the hypervisor; the Server may be destroyed before both.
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

#include "daemon/host/event_loop.hh"
#include "daemon/host/logging/rate_limiter.hh"
#include "daemon/server/rings.hh"
#include "daemon/server/server.hh"
#include "daemon/transport/ring.hh"
#include "daemon/transport/ring_beginnings.hh"
#include "daemon/transport/sessions.hh"
#include "daemon/xen/hypervisor.hh"
#include "store/migration/live_connection.hh"

namespace vxs::daemon {

/// Main thread. In each pass a few rings get a turn, and in each turn a few requests are carried
/// out. The ring whose turns took the least time so far comes first, so that a guest that asks
/// little does not wait for guests that ask much. A ring is not read while
/// Connection::is_backed_up().
class RingServer final : public Rings {
 public:
  /// `loop` and `hypervisor` outlive this object.
  RingServer(EventLoop& loop, Hypervisor& hypervisor);
  ~RingServer() override;

  /// The sessions, and what recovery found. All must outlive this object.
  struct Recovered {
    Sessions& sessions;
    const store::RecoveryReport& report;
    RingBeginnings& beginnings;
  };
  /// Call it once, before attach(): begins to wait for events of Xen.
  void start(Server& server, const Recovered& recovered);
  /// Call it once, after Server::recover(): continues the sessions of the last process, including
  /// those of rings that cannot be attached yet. Closes slots whose domain is gone.
  void resume();

  /// Calls `changed` when Xen says that a domain changed (VIRQ_DOM_EXC), once per pass at most.
  /// Also calls it at once, because Xen does not report earlier changes. Errors: an errno.
  [[nodiscard]] HypervisorResult<void> watch_domains(std::function<void()> changed);

  /// The store domain's own ring (A24): maps it and binds its port, like attach(). Serve it as an
  /// ordinary ring of `domid`, with a privileged caller. Errors: an errno.
  [[nodiscard]] HypervisorResult<Port> attach_own(DomId domid);

  // --- Rings -------------------------------------------------------------------
  [[nodiscard]] tl::expected<Port, AttachError> attach(DomId domid, Port remote_port,
                                                       bool honour_page_port) override;
  [[nodiscard]] bool was_replaced(DomId domid, Port remote_port) override;
  [[nodiscard]] bool is_connected(DomId domid) override;
  [[nodiscard]] bool domain_exception_pending() override;
  void serve(DomId domid, Connection& connection, Begin begin) override;
  void keep_waiting(DomId domid, Connection& connection) override;
  void reintroduce(DomId domid, Port remote_port) override;
  void detach(DomId domid) override;
  void pause(DomId domid, bool paused) override;
  void owes(DomId domid, std::uint32_t credits_back) override;
  void beginning_recorded(DomId domid, Seq seq) override;

  // --- the loop's side ---------------------------------------------------------
  /// Reads no new requests from now on. A request of which a part was read is read to its end, and
  /// replies are still written.
  void stop_reading();
  /// True if a guest has not read all replies and events, or if a part of a request was read.
  [[nodiscard]] bool unfinished() const;
  /// True if rings wait for their turn: the loop must not sleep.
  [[nodiscard]] bool has_backlog() const noexcept { return !backlog_.empty(); }
  /// True if the next turn may take long: let answers leave first.
  [[nodiscard]] bool begins_slowly() const {
    return !backlog_.empty() && backlog_.begin()->second->is_slow;
  }
  /// Gives a few rings their turn.
  void serve_backlog();
  /// Writes replies and events to the rings, and signals their guests.
  void flush();

  /// Call it before Sessions::save(): copies the indices of each ring's page into its slot, because
  /// a guest that resets its ring may have changed them. Also publishes the features again, which
  /// was_replaced() relies on.
  void note_indices();

  /// Prepares the rings for another program, to which the event channels pass: unmasks them,
  /// unbinds VIRQ_DOM_EXC, and withdraws all features but `features` (A19). Returns for each ring
  /// its port, and the bytes that were not handled or sent.
  [[nodiscard]] std::vector<store::migration::LiveConnection> hand_over(std::uint32_t features);

  /// Looks for requests in the next `count` rings, in case a signal was lost (A27). A timer gets to
  /// each ring every 20 s.
  void scan(std::size_t count);

  /// Looks at the rings in expected_ whose time has come. A timer calls it.
  void look_at_expected();

  [[nodiscard]] std::size_t ring_count() const noexcept { return rings_.size(); }

  /// The reason why a ring is not served.
  struct Outage {
    bool frozen = false;        ///< after a protocol violation; otherwise it could not be attached
    std::int64_t since_us = 0;  ///< wall clock; not earlier than the start of this process
    std::string cause;
  };
  /// The outage of a domain that should have a ring, or nothing if its ring is served.
  [[nodiscard]] std::optional<Outage> outage(DomId domid) const;

 private:
  /// Why a ring is frozen, for the guest and for the log.
  struct Offence {
    RingError error;
    std::string_view what;
  };

  /// A session that is not connected to a ring page yet.
  struct WaitingSession {
    Connection* connection = nullptr;
    std::unique_ptr<Session> session;
    bool needs_reset = false;   ///< the page's indices have to be reset
    bool needs_resume = false;  ///< it comes from an earlier process: see resume_session()
    bool saved = false;         ///< the previous daemon saved it at a graceful stop
  };

  // ring_server_sessions.cc
  /// Finds or creates the session of a ring's connection. Nothing: no slot or no memory.
  [[nodiscard]] std::optional<WaitingSession> take_session(Connection& connection, Begin begin);
  [[nodiscard]] SessionSlot* add_slot(const Connection& connection, Seq begun);
  /// Gives a ring its session. True: the session is new, so the ring's indices have to be reset.
  /// Nothing: there is no memory for a session.
  [[nodiscard]] std::optional<bool> open_session(Ring& ring, Begin begin);
  /// Replaces a ring's session with a new one that has only its unsent events. False: no memory.
  [[nodiscard]] bool replace_session(Ring& ring);
  /// Restores open transactions, and answers a request that the last process executed.
  void resume_session(Connection& connection, Session& session);
  void resume(Ring& ring);
  void close_session(Session& session);

  [[nodiscard]] Ring* find(DomId domid) const;
  [[nodiscard]] HypervisorResult<Port> add(DomId domid, std::unique_ptr<RingPage> page,
                                           Port remote_port);
  /// Reads one pending port, and queues its ring or notes VIRQ_DOM_EXC. False: none was pending.
  bool take_event();
  void on_events();
  /// Puts a ring into backlog_.
  void queue(Ring& ring);
  /// Writes output, then reads until the clock says `until_us`, `budget` requests at most.
  void turn(Ring& ring, std::size_t budget, std::int64_t until_us);
  void read(Ring& ring, std::size_t budget, std::int64_t until_us);
  void write(Ring& ring);
  /// Ends a turn: queues the ring again if it has more requests, else waits for the guest's signal.
  void finish_turn(Ring& ring);
  /// Puts a ring into expected_.
  void expect(Ring& ring);
  void expect_no_more(Ring& ring);
  /// Sets the timer for the first ring of expected_.
  void hurry();
  [[nodiscard]] bool may_read(const Ring& ring) const;
  [[nodiscard]] bool asks_to_reconnect(const Ring& ring) const;
  /// Whether the guest asks for a reset and has room in the journal for the record of it.
  [[nodiscard]] bool may_reconnect(const Ring& ring) const;
  void reconnect(Ring& ring);
  /// Resets the slot's streams and the page's indices, and tells the guest (words `error` and
  /// `connection` of the page). The journal's last record must be the cause of the reset.
  void begin_anew(Ring& ring);
  void freeze(Ring& ring, const Offence& offence);
  void note_touched(Ring& ring);
  void notify(Ring& ring);
  void warn(DomId domid, std::string_view sentence);
  /// Records why a ring could not be attached. Repeated failures keep the time of the first.
  void record_attach_failure(DomId domid, std::string cause);

  EventLoop& loop_;
  Hypervisor& hypervisor_;
  Server* server_ = nullptr;
  std::optional<Recovered> recovered_;  ///< from start() on
  bool resumed_ = false;
  Interest events_;
  Interest scan_;
  std::function<void()> domains_changed_;
  std::optional<Port> virq_;
  bool virq_taken_ = false;  ///< VIRQ_DOM_EXC was read, and domains_changed_ is still to be called
  Interest virq_due_;        ///< calls on_events() when the VIRQ was read elsewhere
  std::map<DomId, std::unique_ptr<Ring>> rings_;
  std::map<DomId, WaitingSession> waiting_;  ///< of rings that cannot be attached yet
  std::unordered_map<Port, Ring*> by_port_;
  std::unordered_map<const Connection*, Ring*> by_connection_;
  /// Rings that wait for their turn. The key is the time that their turns took so far, then the
  /// order in which they were queued (A11).
  std::map<std::pair<std::int64_t, std::uint64_t>, Ring*> backlog_;
  std::uint64_t queued_ = 0;  ///< how often a ring was queued
  /// The time used by the ring that had the last turn. A ring that was idle counts as having used
  /// as much, so that it cannot save up time.
  std::int64_t least_used_us_ = 0;
  /// Rings to look at again soon, each with the time for it, because Linux does not always signal
  /// that it wrote the rest of a request or made room for a reply. Also rings whose reply waits for
  /// memory.
  std::set<std::pair<std::int64_t, Ring*>> expected_;
  Interest hurry_;                           ///< set while expected_ is not empty
  std::optional<std::int64_t> hurry_at_us_;  ///< when hurry_ fires
  std::vector<Ring*> touched_;               ///< to be signalled at the end of the pass
  /// Rings that were detached in this pass. They are destroyed at its end, because a function that
  /// uses one may still be running (J22, XSA-233, XSA-425).
  std::vector<std::unique_ptr<Ring>> gone_;
  std::vector<Connection*> dirty_;  ///< reused by flush()
  /// The latest failure of each ring. outage() checks whether it still applies.
  std::map<DomId, Outage> outages_;
  std::int64_t started_us_ = 0;  ///< wall clock
  DomId next_scan_ = 0;
  bool stopping_ = false;
  logging::RateLimiter limiter_;
};

}  // namespace vxs::daemon
