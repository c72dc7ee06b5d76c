// The request processing core. Executing a request produces a reply, and possibly watch events and
// a journal record. Start reading at Server::execute() in server.cc. Admission holds requests that
// must wait, and Delivery queues replies and events.
//
// All I/O goes through Journal and all time comes from Clock. Main thread only; no locks are taken.
#pragma once

#include <algorithm>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/server/common/clock.hh"
#include "daemon/server/common/observer.hh"
#include "daemon/server/common/record_log.hh"
#include "daemon/server/connection/connection.hh"
#include "daemon/server/connection/request.hh"
#include "daemon/server/connection/rings.hh"
#include "daemon/server/control/control.hh"
#include "daemon/server/delivery/delivery.hh"
#include "daemon/server/domains/domains.hh"
#include "daemon/server/execution/admission.hh"
#include "daemon/server/execution/live_update.hh"
#include "daemon/server/lifecycle/lifecycle.hh"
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
  /// The time after start-up during which a failing journal is not retried.
  std::int64_t journal_retry_delay_us = 0;
  /// The journal's size limit. 0 means unknown, in which case guests' use of the journal is
  /// unlimited.
  std::uint64_t journal_budget_bytes = 0;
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
  /// The returned connection is valid until remove_connection().
  Connection& add_connection(Connection::Peer peer);
  void remove_connection(Connection& connection);
  /// Handles one request, and queues the resulting output in the outboxes.
  /// REQUIRES: connection.ready().
  void handle(Connection& connection, const protocol::Header& header, std::string_view payload);
  /// Call this before handle() for every guest request. If the request commits a large transaction,
  /// each call does part of the work of rebasing it onto the head, so that handle() is fast.
  ///
  /// If this returns false, call it again with the same request in the next loop iteration, and
  /// handle no other request from the connection until then. If Connection::large_commit_pending is
  /// set at that point, send the queued replies first.
  [[nodiscard]] bool prepare(Connection& connection, const protocol::Header& header,
                             std::string_view payload);
  /// Stops serving a ring after a protocol violation (A17, J10), and drops its watches,
  /// transactions and queued output. The connection is no longer ready() and receives no events,
  /// but its domain stays introduced. Does nothing if the ring is already disabled.
  /// REQUIRES: peer().ring. Must not be called from within handle() for the same connection.
  void disable_ring(Connection& connection);
  /// Starts a new session on the same ring (F3, A20). Drops the watches, transactions, queued
  /// output and any held request, and undoes disable_ring().
  /// REQUIRES: peer().ring. Must not be called from within handle() for the same connection.
  void reset_ring(Connection& connection);
  /// Allocates a connection ID. IDs are never reused within a state directory.
  [[nodiscard]] ConnectionId new_connection_id() noexcept { return next_connection_++; }
  /// Marks `id` as used by a connection from an earlier run.
  void reserve_connection_id(ConnectionId id) noexcept {
    next_connection_ = std::max(next_connection_, id + 1);
  }
  /// Returns the first transaction ID for a ring that stays connected although its session was
  /// lost.
  [[nodiscard]] TxId unused_tx_id() const noexcept { return unused_tx_id_; }
  /// Returns the ID that new_connection_id() will allocate next.
  [[nodiscard]] ConnectionId next_connection_id() const noexcept { return next_connection_; }

  // --- called by the event loop ----------------------------------------------
  /// Call this at the end of each loop iteration. Executes held requests that can now proceed,
  /// flushes the journal, and releases the replies and events whose records are durable. If the
  /// journal lost records, calls Observer::records_lost() and never releases output again. Returns
  /// the highest sequence number up to which all records are durable and all their events are
  /// queued.
  Seq end_iteration();
  /// Returns true if end_iteration() left work unfinished, such as the events of a large
  /// transaction or the clean-up after many domains. The loop must not sleep in that case.
  [[nodiscard]] bool has_more_work() const noexcept;
  /// Does periodic maintenance: rebases old transactions, retries a failing journal and checks for
  /// unread events. Call this about every 250 ms. If it returns true, call
  /// rebase_old_transactions() soon.
  bool tick();
  /// Rebases open transactions so that they do not keep old versions of the tree in memory (see
  /// BranchSet). Runs for about 0.25 ms. If it returns true, there is more to do: serve clients,
  /// then call it again.
  bool rebase_old_transactions();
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
  /// Restores the domains; see Lifecycle::recover(). Call this once, after start(). Then
  /// resume the connections, and finally call clean_up_dead_domains() to clean up after the domains
  /// that died while the daemon was down.
  void recover(store::SystemState state, std::span<const DomainInfo> domain_list,
               const Lifecycle::AttachHostRing& attach_store_ring);
  void clean_up_dead_domains();

  // --- preserved connections (server_resume.cc) ------------------------------
  struct PreservedSession {
    std::uint64_t handled = 0;  ///< the number of completed requests
    TxId next_tx = 1;
    std::string_view log{};  ///< the log of open transactions (transactions/branch_log.hh)
    TransactionLog* log_writer = nullptr;  ///< where further transaction requests are logged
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
  /// Records the removal of a disconnected client's watches. Call remove_connection() next.
  void session_closed(Connection& connection);
  /// Like session_closed(), for all connections that did not survive the restart.
  void close_lost_sessions();
  /// Fires the events of replayed records again, because the previous process may have crashed
  /// before it queued them. Call this after all connections have been resumed. Clients may receive
  /// an event twice (D14).
  void refire_events(const ReplayedEvents& events);
  [[nodiscard]] const RecordLog& log() const noexcept { return log_; }

  // --- called by request handlers --------------------------------------------
  [[nodiscard]] transactions::Head& head() noexcept { return head_; }
  [[nodiscard]] const Domains& domains() const noexcept { return domains_; }
  [[nodiscard]] Lifecycle& lifecycle() noexcept { return lifecycle_; }
  [[nodiscard]] Admission& admission() noexcept { return admission_; }
  [[nodiscard]] Delivery& delivery() noexcept { return delivery_; }
  [[nodiscard]] Watches& watches() noexcept { return watches_; }
  [[nodiscard]] Clock& clock() noexcept { return clock_; }
  [[nodiscard]] Observer& observer() noexcept { return observer_; }
  [[nodiscard]] const store::Journal& journal() const noexcept { return log_.journal(); }
  [[nodiscard]] const ServerCounters& counters() const noexcept { return counters_; }
  /// Returns nullptr if there is no such connection.
  [[nodiscard]] Connection* find_connection(ConnectionId id) noexcept;
  [[nodiscard]] std::size_t connection_count() const noexcept { return connections_.size(); }
  [[nodiscard]] std::size_t branch_count() const noexcept { return branches_.size(); }
  [[nodiscard]] std::string& scratch() noexcept { return scratch_; }
  [[nodiscard]] Control& control() noexcept { return control_; }
  [[nodiscard]] LiveUpdate& live_update() noexcept { return live_update_; }
  [[nodiscard]] Accounts& accounts() noexcept { return accounts_; }
  [[nodiscard]] const std::map<ConnectionId, std::unique_ptr<Connection>>& connections()
      const noexcept {
    return connections_;
  }

  /// Calls Connection::canonical_path(). The result may point into a buffer that the next call
  /// overwrites.
  [[nodiscard]] Result<std::string_view, protocol::ErrorCode> canonical_path(
      const Connection& connection, std::string_view raw, PathKinds kinds);
  [[nodiscard]] Reply start_transaction(Connection& connection);
  [[nodiscard]] Reply end_transaction(const Request& request, bool commit);
  void drop_branches(Connection& connection);
  /// Whether a record completes the current request. This matters if the daemon crashes before
  /// replying: after a kRequest record the next process replies OK, and after a kStep record it
  /// executes the request again.
  enum class Completes : std::uint8_t { kRequest, kStep };
  /// Writes a change of domains, watches or quotas to the journal, and applies it. Fails with
  /// kNospc or kIo, and changes nothing, if the journal rejects the record.
  [[nodiscard]] Result<void, protocol::ErrorCode> record_state(const store::StateChange& change,
                                                               Completes completes);
  /// Like record_state(), for a change that has already happened and cannot be rejected, such as a
  /// guest resetting its ring. If the journal rejects the record, the change is still applied, and
  /// the record is appended later, ahead of the next state record. Any strings in `change` must
  /// therefore have static lifetime.
  void force_record_state(const store::StateChange& change, Completes completes = Completes::kStep);
  /// Commits changes made by the daemon itself, and fires their events. Fails like record_state().
  [[nodiscard]] Result<void, protocol::ErrorCode> commit_daemon(
      std::span<const store::Change> changes, std::string_view note);
  /// Appends the StartRecord for this run.
  [[nodiscard]] Result<void, protocol::ErrorCode> record_start(std::string_view boot_id,
                                                               std::uint64_t incarnation,
                                                               std::string_view version,
                                                               store::HistoryMark history = {});

 private:
  // server.cc
  /// Executes an admitted request, from parsing the payload to queueing the reply.
  void execute(Connection& connection, const protocol::Header& header, std::string_view payload,
               Admission::Verdict verdict);
  /// Executes the held requests that can now proceed.
  void execute_held();
  /// Checks a guest's changes against its quotas. On failure, returns the error to reply with.
  [[nodiscard]] Result<void, protocol::ErrorCode> check_quotas(
      const Connection& connection, std::span<const store::Change> changes) const;
  [[nodiscard]] store::CommitRecord new_commit(const store::Origin& origin,
                                               std::span<const store::Change> changes);
  /// Applies an appended record to the tree, and queues its watch events. `branch` is the
  /// transaction being committed, if any.
  void apply(const store::CommitRecord& record, transactions::Branch* branch = nullptr);
  /// Appends a record, and charges its size to `payer` if that is a guest. Fails with kNospc or kIo
  /// if the journal rejects the record.
  [[nodiscard]] Result<void, protocol::ErrorCode> append(const store::Record& record,
                                                         const Connection* payer);
  void open_account(Connection& connection);
  /// The common part of disable_ring() and reset_ring().
  void drop_session(Connection& connection);

  // server_records.cc
  [[nodiscard]] Result<void, protocol::ErrorCode> append(const store::StateChange& change,
                                                         Completes completes);
  /// Appends the records in deferred_records_.
  [[nodiscard]] Result<void, protocol::ErrorCode> write_deferred_records();
  /// Applies a change whose record has been appended.
  void apply(const store::StateChange& change);
  /// Charges a guest for a record that occupies `bytes` in the journal.
  void charge(Account& payer, const store::Record& record, std::uint64_t bytes);

  // server_transactions.cc
  [[nodiscard]] transactions::OperationReply run_in_transaction(
      const Request& request, const transactions::Operation& operation);
  void add_branch(Connection& connection, std::unique_ptr<transactions::Branch> branch);
  void drop_branch(Connection& connection, TxId id);
  /// Like drop_branch(), but returns the branch, or nullptr if there is none.
  std::unique_ptr<transactions::Branch> take_branch(Connection& connection, TxId id);
  /// Called when a transaction fails with EAGAIN. Deducts a credit from the guest that caused the
  /// conflict (E13).
  void charge_for_conflict(Connection& connection, const transactions::Branch& branch,
                           const transactions::Conflict& conflict);

  // server_maintenance.cc
  void write_startup_records();

  Clock& clock_;
  transactions::Head& head_;
  Domains& domains_;
  Observer& observer_;
  RecordLog log_;
  Accounts accounts_;
  transactions::BranchSet branches_;
  LiveUpdate live_update_;
  Control control_;
  std::map<ConnectionId, std::unique_ptr<Connection>> connections_;
  Watches watches_{connections_, observer_};
  /// Changes from force_record_state() that the journal has not accepted yet.
  std::deque<store::StateChange> deferred_records_;
  const bool has_xen_;
  Rings& rings_;
  Lifecycle lifecycle_;
  Admission admission_;
  Delivery delivery_;
  const TxId unused_tx_id_;
  ConnectionId next_connection_;
  store::RequestId current_request_;  ///< the request being executed, if any
  /// Set if guests have used up their part of the journal. The current request then fails with
  /// ENOSPC if it tries to modify the tree.
  bool journal_full_ = false;
  ServerCounters counters_;
  std::function<bool()> startup_writer_;  ///< set by start(), and cleared once it succeeds

  // Scratch buffers, reused by every request. They carry no state between requests.
  std::vector<store::Change> changes_;
  std::string scratch_;
  std::string path_scratch_;
};

}  // namespace vxs::daemon
