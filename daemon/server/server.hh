// The request processing core. Executing a request produces a reply, and possibly watch events and
// a journal record. Start reading at Server::execute() in server.cc.
//
// Server owns and connects the components in the sub-directories, and is the
// interface through which the transports and the event loop use them. No component refers back to
// it.
//
// All I/O goes through Journal and all time comes from Clock. Main thread only; no locks are taken.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string_view>
#include <utility>
#include <vector>

#include "daemon/server/common/clock.hh"
#include "daemon/server/common/observer.hh"
#include "daemon/server/common/peer.hh"
#include "daemon/server/common/record_log.hh"
#include "daemon/server/common/request_counters.hh"
#include "daemon/server/connection/connection.hh"
#include "daemon/server/connection/request.hh"
#include "daemon/server/connection/rings.hh"
#include "daemon/server/control/control.hh"
#include "daemon/server/delivery/delivery.hh"
#include "daemon/server/domains/domains.hh"
#include "daemon/server/domains/node_index.hh"
#include "daemon/server/execution/admission.hh"
#include "daemon/server/execution/committer.hh"
#include "daemon/server/execution/connection_manager.hh"
#include "daemon/server/execution/live_update.hh"
#include "daemon/server/execution/refusal_recorder.hh"
#include "daemon/server/execution/state_recorder.hh"
#include "daemon/server/execution/transactions.hh"
#include "daemon/server/handlers/handlers.hh"
#include "daemon/server/lifecycle/domain_recovery.hh"
#include "daemon/server/lifecycle/identity_checker.hh"
#include "daemon/server/lifecycle/lifecycle.hh"
#include "daemon/server/lifecycle/node_cleaner.hh"
#include "daemon/server/lifecycle/quota_setter.hh"
#include "daemon/server/quotas/accounts.hh"
#include "daemon/server/watches/replayed_events.hh"
#include "daemon/server/watches/watches.hh"
#include "protocol/wire.hh"
#include "store/base/result.hh"
#include "store/journal/journal.hh"
#include "transactions/branch_set.hh"
#include "transactions/head.hh"

namespace vxs::daemon {

struct ServerOptions {
  /// Must be greater than every connection ID used by earlier runs.
  ConnectionId first_connection = 1;
  /// The number of times that a daemon was started on this state, including this start.
  std::uint64_t start_count = 0;
  /// The limit on one connection's unread events, in bytes (A14). See Backpressure.
  std::size_t max_event_bytes = 16U << 20;
  transactions::SnapshotLimits snapshot_limits = {};
  LifecycleOptions lifecycle = {};
  /// How long a guest can leave its ring unread before its events expire (D15), and how long a
  /// socket client may throttle a guest (G5). 0 means no limit.
  std::int64_t watch_event_timeout_us = 20'000'000;
  /// The journal's size limit. 0 means unknown, in which case guests' use of the journal is
  /// unlimited.
  std::uint64_t journal_budget_bytes = 0;
  /// The session area's ledger. Without it, crashes are not attributed.
  std::optional<CrashLedger> crashes = {};
};

/// The interfaces to Xen and the guests' rings. Both are nullptr without Xen, and must otherwise
/// outlive the Server.
struct Xen {
  Hypervisor* hypervisor = nullptr;
  Rings* rings = nullptr;
};

/// Counters for `CONTROL vxs-status` and tests.
struct ServerCounters {
  std::uint64_t requests = 0;
  std::uint64_t errors = 0;
  std::uint64_t refusals = 0;
  std::uint64_t commits = 0;
  std::uint64_t merges = 0;
  std::uint64_t conflicts = 0;
};

class Server {
 public:
  /// All references must outlive the Server. `head` is the recovered tree, which only the Server
  /// may modify from now on.
  Server(const ServerOptions& options, store::Journal& journal, Clock& clock,
         transactions::Head& head, Domains& domains, Observer& observer, Xen xen = {});
  ~Server();
  Server(const Server&) = delete;
  Server& operator=(const Server&) = delete;

  // --- called by the transports ----------------------------------------------
  /// Handles one request, and queues the resulting output in the outboxes.
  /// REQUIRES: connection.ready().
  void handle(Connection& connection, const protocol::Header& header, std::string_view payload);
  /// Call this before handle() for every guest request. Each call does part of the slow
  /// work that must precede the request (see Transactions::prepare()), so that handle() is fast.
  ///
  /// If this returns false, call it again with the same request in the next loop iteration, and
  /// handle no other request from the connection until then. If Connection::large_commit_pending is
  /// set at that point, send the queued replies first.
  [[nodiscard]] bool prepare(Connection& connection, const protocol::Header& header,
                             std::string_view payload) {
    return transactions_.prepare(connection, header, payload);
  }

  // --- connections; see ConnectionManager for the contracts --------------------
  Connection& add_connection(Peer peer) { return connection_manager_.add(std::move(peer)); }
  void remove_connection(Connection& connection) { connection_manager_.remove(connection); }
  [[nodiscard]] Connection* find_connection(ConnectionId id) const noexcept {
    return connection_manager_.find(id);
  }
  void disable_ring(Connection& connection, protocol::ErrorCode reason = protocol::ErrorCode::kIo) {
    connection_manager_.disable_ring(connection, reason);
  }
  [[nodiscard]] bool is_disabled_for_crashes(const Connection& connection) const noexcept {
    return connection_manager_.is_disabled_for_crashes(connection);
  }
  void reset_ring(Connection& connection) { connection_manager_.reset_ring(connection); }
  void session_closed(Connection& connection) { connection_manager_.session_closed(connection); }
  void close_lost_sessions() { connection_manager_.close_lost_sessions(); }
  [[nodiscard]] ConnectionId new_connection_id() noexcept { return connection_manager_.new_id(); }
  [[nodiscard]] ConnectionId next_connection_id() const noexcept {
    return connection_manager_.next_id();
  }
  [[nodiscard]] TxId unused_tx_id() const noexcept { return connection_manager_.unused_tx_id(); }

  // --- called by the event loop ----------------------------------------------
  /// Call this at the end of each loop iteration. Executes held requests that can now proceed,
  /// and releases the replies and events whose records are durable. Returns
  /// the highest sequence number up to which all records are durable and all their events are
  /// queued.
  Seq end_iteration();
  /// Returns true if end_iteration() can continue the clean-up after dead domains. The loop must
  /// not sleep in that case.
  [[nodiscard]] bool has_more_work() const noexcept;
  /// Returns whether a request or a clean-up is waiting for a checkpoint to free journal space.
  [[nodiscard]] bool has_space_waiters() const noexcept {
    return admission_.has_space_waiters() || remover_.cleanup_needs_space();
  }
  /// Does periodic maintenance: rebases old transactions, retries a failing journal, records
  /// omitted refusals and checks for unread events. Call this every 250 ms while needs_tick(),
  /// and every ten seconds otherwise. If it returns true, call rebase_old_transactions() soon.
  bool tick();
  /// Returns true if tick() has work that cannot wait ten seconds. Takes constant time.
  [[nodiscard]] bool needs_tick();
  [[nodiscard]] RefusalRecorder& refusals() noexcept { return refusals_; }
  /// See Transactions::rebase_old(). If it returns true, serve clients, then call it again.
  bool rebase_old_transactions() { return transactions_.rebase_old(); }
  /// Returns each connection that has open transactions, with the monotonic start time of its
  /// oldest transaction.
  [[nodiscard]] std::vector<std::pair<const Connection*, std::int64_t>> open_transactions() const;
  /// Throttles the rings of guests that have reached a limit, and resumes those that are below it
  /// again. Call this once per loop iteration, after writing output. Cheap if nothing changed.
  void apply_throttling();
  /// Returns the monotonic time at which to call wake(), or nullopt if no timer is needed.
  [[nodiscard]] std::optional<std::int64_t> next_wake_us() const noexcept;
  /// Handles the timer set from next_wake_us(), and is also called by tick(). Replenishes the
  /// guests' credits (E13) and recomputes their journal shares. The next end_iteration() executes
  /// the held writes whose delay has expired.
  void wake();

  /// Call this first at start-up. `write_records` appends the initial records of this run and
  /// returns whether it succeeded. After a failure, it is called again once the journal is
  /// writable.
  void start(std::function<bool()> write_records);
  /// Restores the domains; see DomainRecovery::recover(). Call this once, after start(). Then
  /// resume the connections, and finally call clean_up_dead_domains() to clean up after the domains
  /// that died while the daemon was down.
  void recover(store::SystemState state, std::span<const DomainInfo> domain_list,
               const DomainRecovery::AttachHostRing& attach_store_ring);
  void clean_up_dead_domains();

  // --- preserved connections -------------------------------------------------
  struct PreservedSession {
    std::uint64_t handled = 0;  ///< the number of completed requests
    TxId next_tx = 1;
    TransactionLog* log = nullptr;  ///< holds the open transactions
  };
  /// Restores a connection from the previous process, with its watches and open transactions. Call
  /// this after recover().
  /// REQUIRES: `peer.id` is not in use.
  Connection& resume_connection(Connection::Peer peer, const PreservedSession& session);
  /// Restores the request count and open transactions of a connection that already exists and has
  /// its watches. Call Connection::set_target() first, because the transactions' requests are
  /// re-evaluated.
  void resume_session(Connection& connection, const PreservedSession& session);
  /// Replies to the connection's next request without executing it. Used if the previous process
  /// executed the request but crashed before it could reply.
  void reply_to_executed(Connection& connection, const protocol::Header& header,
                         std::string_view payload, const store::ExecutedRequest& executed);
  /// Replies with EIO to a request that crashed the daemon `crash_count` times in a row. Also
  /// closes the connection, unless it is the ring of the control domain or the store domain.
  void reject_poison_request(Connection& connection, const protocol::Header& header,
                             std::string_view payload, unsigned crash_count = 2);
  /// Fires the events of replayed records again, because the previous process may have crashed
  /// before it queued them. Call this after all connections have been resumed. Clients may receive
  /// an event twice (D14).
  void refire_events(const ReplayedEvents& events) { delivery_.refire(events); }
  /// See Transactions::drop_all().
  void drop_branches(Connection& connection) { transactions_.drop_all(connection); }

  // --- the daemon's own records; see Committer and StateRecorder for the contracts ---
  [[nodiscard]] Result<void, protocol::ErrorCode> record_start(std::string_view boot_id,
                                                               std::uint64_t incarnation,
                                                               std::string_view version,
                                                               store::HistoryMark history = {}) {
    return committer_.record_start(boot_id, incarnation, version, history);
  }
  [[nodiscard]] Result<void, protocol::ErrorCode> commit_daemon(
      std::span<const store::Change> changes, std::string_view note) {
    return committer_.commit_daemon(changes, note);
  }
  void force_record_state(const store::StateChange& change) { recorder_.force_record(change); }

  // --- components and statistics -----------------------------------------------
  [[nodiscard]] transactions::Head& head() noexcept { return head_; }
  [[nodiscard]] const Domains& domains() const noexcept { return domains_; }
  [[nodiscard]] Lifecycle& lifecycle() noexcept { return lifecycle_; }
  [[nodiscard]] IntroducedDomains& introduced() noexcept { return introduced_; }
  [[nodiscard]] DomainRemover& remover() noexcept { return remover_; }
  [[nodiscard]] NodeCleaner& node_cleaner() noexcept { return node_cleaner_; }
  [[nodiscard]] ZombieTracker& zombies() noexcept { return zombies_; }
  [[nodiscard]] QuotaSetter& quotas() noexcept { return quotas_; }
  [[nodiscard]] Admission& admission() noexcept { return admission_; }
  [[nodiscard]] Delivery& delivery() noexcept { return delivery_; }
  [[nodiscard]] Watches& watches() noexcept { return watches_; }
  [[nodiscard]] CrashLedger& crashes() noexcept { return crashes_; }
  [[nodiscard]] Clock& clock() noexcept { return clock_; }
  [[nodiscard]] Observer& observer() noexcept { return observer_; }
  [[nodiscard]] const store::Journal& journal() const noexcept { return log_.journal(); }
  [[nodiscard]] const RecordLog& log() const noexcept { return log_; }
  [[nodiscard]] Control& control() noexcept { return control_; }
  [[nodiscard]] LiveUpdate& live_update() noexcept { return live_update_; }
  [[nodiscard]] Accounts& accounts() noexcept { return accounts_; }
  [[nodiscard]] const Connections& connections() const noexcept { return connections_; }
  [[nodiscard]] std::size_t connection_count() const noexcept { return connections_.size(); }
  [[nodiscard]] std::size_t branch_count() const noexcept { return transactions_.open_count(); }
  /// See TransactionRecorder::unrecorded_count().
  [[nodiscard]] std::uint64_t unrecorded_transactions() const noexcept {
    return transactions_.unrecorded_count();
  }
  [[nodiscard]] ServerCounters counters() const noexcept;

 private:
  /// Executes an admitted request, from parsing the payload to queueing the reply.
  void execute(Connection& connection, const protocol::Header& header, std::string_view payload,
               Admission::Verdict verdict);
  /// Executes the held requests that can now proceed.
  void execute_held();
  /// Checks a guest's changes against its quotas. On failure, returns the error to reply with.
  [[nodiscard]] Result<void, protocol::ErrorCode> check_quotas(
      const Connection& connection, std::span<const store::Change> changes) const;
  void write_startup_records();
  /// Whether tick() has a ring to attach, a clean-up to resume or a scan to repeat.
  [[nodiscard]] bool domains_need_retry() const noexcept;

  Clock& clock_;
  transactions::Head& head_;
  Domains& domains_;
  Observer& observer_;
  Rings& rings_;
  session_layout::CrashTable private_crash_table_{};  ///< used without ServerOptions::crashes
  CrashLedger crashes_;

  // Each component refers only to those above it.
  RecordLog log_;
  RequestCounters request_counters_;
  Accounts accounts_;
  NodeIndex node_index_;
  Connections connections_;
  Watches watches_;
  Delivery delivery_;
  Admission admission_;
  Committer committer_;
  StateRecorder recorder_;
  RefusalRecorder refusals_;
  Transactions transactions_;
  LiveUpdate live_update_;
  ConnectionManager connection_manager_;
  NodeCleaner node_cleaner_;
  IdentityChecker identity_checker_;
  ZombieTracker zombies_;
  IntroducedDomains introduced_;
  DomainRemover remover_;
  DomainRecovery domain_recovery_;
  Lifecycle lifecycle_;
  QuotaSetter quotas_;
  Control control_;
  HandlerContext context_;

  std::uint64_t requests_at_tick_ = 0;
  bool is_index_complete_ = false;
  std::function<bool()> startup_writer_;  ///< set by start(), and cleared once it succeeds
  std::vector<store::Change> changes_;    ///< scratch buffer, reused by every request
};

}  // namespace vxs::daemon
