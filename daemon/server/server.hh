// Carries out requests: each gives a reply, and may give watch events and a journal record. All I/O
// goes through Journal, the time comes from Clock, and no function takes a lock. server.cc has the
// way of a request. Admission holds requests that wait, and Delivery queues replies and events.
//
// Only the main thread uses it.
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

#include "daemon/server/accounts.hh"
#include "daemon/server/admission.hh"
#include "daemon/server/clock.hh"
#include "daemon/server/connection.hh"
#include "daemon/server/control.hh"
#include "daemon/server/delivery.hh"
#include "daemon/server/domains.hh"
#include "daemon/server/lifecycle.hh"
#include "daemon/server/live_update.hh"
#include "daemon/server/observer.hh"
#include "daemon/server/record_log.hh"
#include "daemon/server/replayed_events.hh"
#include "daemon/server/request.hh"
#include "daemon/server/rings.hh"
#include "daemon/server/watches.hh"
#include "protocol/wire.hh"
#include "store/journal/journal.hh"
#include "transactions/branch_set.hh"
#include "transactions/head.hh"

namespace vxs::daemon {

struct ServerOptions {
  /// Above every connection id of earlier runs.
  ConnectionId first_connection = 1;
  /// How often a daemon was started with this state, this start included.
  std::uint64_t run = 0;
  /// The limit on one connection's unread events, in bytes (A14). See Backpressure.
  std::size_t max_event_bytes = 16U << 20;
  transactions::PinLimits pins = {};
  LifecycleOptions lifecycle = {};
  /// How long a guest may read nothing before its events expire (D15), and how long a socket client
  /// may throttle a guest (G5). 0: no limit.
  std::int64_t watch_event_us = 20'000'000;
  /// How long a journal that fails at the start is left alone before it is tried again.
  std::int64_t spare_journal_us = 0;
  /// The largest size of the journal. 0: unknown, and nothing limits guests' parts of it.
  std::uint64_t journal_budget_bytes = 0;
};

/// The way to Xen and its guests; both nullptr without Xen. They outlive the Server.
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
  /// All references must outlive the Server. `head` is the recovered tree and belongs to the Server
  /// from now on.
  Server(const ServerOptions& options, store::Journal& journal, Clock& clock,
         transactions::Head& head, Domains& domains, Observer& observer, Xen xen = {});
  ~Server();
  Server(const Server&) = delete;
  Server& operator=(const Server&) = delete;

  // --- transport side --------------------------------------------------------
  /// The connection lives until remove_connection().
  Connection& add_connection(Connection::Peer peer);
  void remove_connection(Connection& connection);
  /// Handles one request. REQUIRES connection.ready(). Its output is in outboxes afterwards.
  void handle(Connection& connection, const protocol::Header& header, std::string_view payload);
  /// Call it before handle() for each request of a guest. If the request ends a long transaction,
  /// each call moves the transaction's base a little closer to the head, so that handle() is quick.
  /// False: call it again in the next pass, with the same request, and handle nothing else of the
  /// connection before. If the connection `ends_long` then, let answers leave first.
  [[nodiscard]] bool prepare(Connection& connection, const protocol::Header& header,
                             std::string_view payload);
  /// A17, J10: stops serving a ring whose guest broke the protocol. Drops its watches, transactions
  /// and queued output. The connection is not ready() any more and gets no events, but its domain
  /// stays introduced. Does nothing if it is frozen already. REQUIRES peer().ring. Do not call it
  /// from within handle() of the same connection.
  void freeze(Connection& connection);
  /// F3, A20: begins a new session on the same ring. Drops watches, transactions, queued output and
  /// a request that waits, and ends freeze(). REQUIRES peer().ring. Do not call it from within
  /// handle() of the same connection.
  void reset_ring(Connection& connection);
  /// A number for a new connection, never used twice within a state directory.
  [[nodiscard]] ConnectionId new_connection_id() noexcept { return next_connection_++; }
  /// `id` is in use, by a connection of an earlier run.
  void note_connection_id(ConnectionId id) noexcept {
    next_connection_ = std::max(next_connection_, id + 1);
  }
  /// The first transaction id for a ring that stays connected although its session was lost.
  [[nodiscard]] TxId unused_tx() const noexcept { return unused_tx_; }
  /// The number the next connection gets.
  [[nodiscard]] ConnectionId next_connection_id() const noexcept { return next_connection_; }

  // --- the loop's side -------------------------------------------------------
  /// Ends a pass of the loop. Carries out requests that waited and need not wait any longer,
  /// flushes the journal, and releases the replies and events whose records are safe. If the
  /// journal lost records, it calls Observer::records_lost() and releases nothing any more. Returns
  /// the newest Seq up to which all records are safe and all their events are queued.
  Seq end_of_pass();
  /// True if end_of_pass() did only a part of the work that guests caused, such as the events of a
  /// large transaction or the clean-up after many domains: the loop must not sleep.
  [[nodiscard]] bool has_more_work() const noexcept;
  /// Call it every 250 ms or so: moves bases of old transactions, tries a failing journal again,
  /// and looks for unread events. True: call move_old_bases() soon.
  bool tick();
  /// Moves bases of open transactions forward, so that they do not keep old versions of the tree in
  /// memory (BranchSet). Works for a quarter of a millisecond. True if there is more to do: serve
  /// others, then call it again.
  bool move_old_bases();
  /// The connections with open transactions, each with the start of its oldest one (monotonic).
  [[nodiscard]] std::vector<std::pair<const Connection*, std::int64_t>> open_transactions() const;
  /// Call it once per pass, after output was written: pauses the rings of guests that have reached
  /// a limit, and resumes those that are below it again. Cheap when nothing changed.
  void apply_pauses();
  /// When to call wake() (monotonic). Nothing: no guest waits for a point in time.
  [[nodiscard]] std::optional<std::int64_t> next_wake_us() const noexcept;
  /// Gives guests new credits (E13) and new shares of the journal. The next end_of_pass() carries
  /// out the writes that waited long enough.
  void wake();

  /// At start, before everything else. `records` appends the first records of this run, and returns
  /// whether the journal took them. If not, it is called again when the journal can be written.
  void begin_with(std::function<bool()> records);
  /// At start, once, after begin_with(): see Lifecycle::recover(). Resume the connections next, and
  /// then call clean_up_dead_domains(), which cleans up after domains that died while no daemon
  /// ran.
  void recover(store::SystemState state, std::span<const DomainInfo> now,
               const Lifecycle::AttachOwn& attach_own);
  void clean_up_dead_domains();

  // --- connections that outlive the process (server_resume.cc) ----------------
  struct KeptSession {
    std::uint64_t handled = 0;  ///< requests answered
    TxId next_tx = 1;
    std::string_view log{};           ///< of open transactions (transactions/branch_log.hh)
    TransactionLog* go_on = nullptr;  ///< where their next requests are logged
  };
  /// A connection of an earlier process, with its watches and open transactions. Call it after
  /// recover(). REQUIRES: its id is not in use.
  Connection& resume_connection(Connection::Peer peer, const KeptSession& kept);
  /// For a connection that exists already and has its watches: restores the number of its last
  /// request, and its open transactions. Call Connection::set_target() first, because the
  /// transactions' requests are evaluated again.
  void resume_session(Connection& connection, const KeptSession& kept);
  /// The request after the last one answered was carried out by the earlier process, which died
  /// before it could answer: answers it, without doing it again.
  void answer_carried_out(Connection& connection, const protocol::Header& header,
                          std::string_view payload, const store::CarriedOut& done);
  /// The daemon died `deaths` times in a row while it carried out this request: answers EIO and
  /// ends the connection, unless it is the ring of the control domain or the store domain.
  void refuse_poison(Connection& connection, const protocol::Header& header,
                     std::string_view payload, unsigned deaths = 2);
  /// The client is gone: records the end of its watches. Call remove_connection() next.
  void session_closed(Connection& connection);
  /// The same for all clients whose connections ended with the last process.
  void forget_lost_sessions();
  /// Fires the events of replayed records again, because the last process may have died before it
  /// queued them. Call it when all connections are back. Clients may get an event twice (D14).
  void fire_again(const ReplayedEvents& events);
  /// What is recorded, and what is safe of it.
  [[nodiscard]] const RecordLog& log() const noexcept { return log_; }

  // --- handlers' side --------------------------------------------------------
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
  /// nullptr if there is none.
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

  /// Connection::canonical_path(), in memory that the next call overwrites.
  [[nodiscard]] tl::expected<std::string_view, protocol::Error> canonical_path(
      const Connection& connection, std::string_view raw, Names names);
  [[nodiscard]] Reply start_transaction(Connection& connection);
  [[nodiscard]] Reply end_transaction(const Request& request, bool keep);
  void drop_branches(Connection& connection);
  /// Whether a record completes the request that made it. If the daemon dies before it answers, the
  /// next one answers OK after a kRequest, and carries the request out again after a kStep.
  enum class Completes : std::uint8_t { kRequest, kStep };
  /// Records a change of domains, watches or quotas, and carries it out. Errors: kNospc, kIo if the
  /// journal refuses the record; then nothing changed.
  [[nodiscard]] tl::expected<void, protocol::Error> record_state(const store::StateChange& change,
                                                                 Completes completes);
  /// The same for a change that has happened already and cannot be refused, such as a guest's reset
  /// of its ring. If the journal refuses the record, it is appended later, before the next one of
  /// record_state(). `change` may be kept until then, so pass only strings that are constants.
  void record_fact(const store::StateChange& change, Completes completes = Completes::kStep);
  /// A commit of the daemon's own, with its events. Errors: as record_state().
  [[nodiscard]] tl::expected<void, protocol::Error> commit_daemon(
      std::span<const store::Change> changes, std::string_view note);
  /// The StartRecord of this run.
  [[nodiscard]] tl::expected<void, protocol::Error> record_start(std::string_view boot_id,
                                                                 std::uint64_t incarnation,
                                                                 std::string_view version,
                                                                 store::HistoryMark history = {});

 private:
  // server.cc
  /// The way of a request that was admitted, from its bytes to its reply.
  void carry_out(Connection& connection, const protocol::Header& header, std::string_view payload,
                 Admission::Verdict verdict);
  /// Carries out the requests that waited and need not wait any longer.
  void carry_out_held();
  /// Checks a guest's changes against its quotas. Error: the reply to the guest.
  [[nodiscard]] tl::expected<void, protocol::Error> within_limits(
      const Connection& connection, std::span<const store::Change> changes) const;
  [[nodiscard]] store::CommitRecord new_commit(const store::Origin& origin,
                                               std::span<const store::Change> changes);
  /// Changes the tree by a record that was appended, and queues watch events. `branch`: the
  /// transaction that ends with this commit.
  void apply(const store::CommitRecord& record, transactions::Branch* branch = nullptr);
  /// Appends a record, and charges `payer` for its bytes if it is a guest. Errors: kNospc, kIo if
  /// the journal refuses it.
  [[nodiscard]] tl::expected<void, protocol::Error> append(const store::Record& record,
                                                           const Connection* payer);
  void open_account(Connection& connection);
  /// The common part of freeze() and reset_ring().
  void drop_session(Connection& connection);

  // server_records.cc
  [[nodiscard]] tl::expected<void, protocol::Error> append(const store::StateChange& change,
                                                           Completes completes);
  /// Appends the records in owed_.
  [[nodiscard]] tl::expected<void, protocol::Error> write_owed_records();
  /// Carries out a change whose record was appended.
  void apply(const store::StateChange& change);
  /// Charges a guest for a record that took `bytes` of the journal.
  void charge(Account& payer, const store::Record& record, std::uint64_t bytes);

  // server_transactions.cc
  [[nodiscard]] transactions::Answer run_in_transaction(const Request& request,
                                                        const transactions::Operation& operation);
  void add_branch(Connection& connection, std::unique_ptr<transactions::Branch> branch);
  void drop_branch(Connection& connection, TxId id);
  /// The same, and returns the branch; nullptr if there is none.
  std::unique_ptr<transactions::Branch> take_branch(Connection& connection, TxId id);
  /// A transaction failed with EAGAIN: takes a credit from the guest that caused it (E13).
  void note_conflict(Connection& connection, const transactions::Branch& branch,
                     const transactions::Conflict& conflict);

  // server_upkeep.cc
  void record_beginning();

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
  /// Changes of record_fact() whose records the journal has not taken yet.
  std::deque<store::StateChange> owed_;
  const bool with_xen_;
  Rings& rings_;
  Lifecycle lifecycle_;
  Admission admission_;
  Delivery delivery_;
  const TxId unused_tx_;
  ConnectionId next_connection_;
  store::RequestId current_;  ///< the request being carried out, or none
  /// The request being carried out gets ENOSPC if it makes a record, because guests' part of the
  /// journal is full.
  bool no_room_ = false;
  ServerCounters counters_;
  std::function<bool()> beginning_;  ///< from begin_with() until the journal has its records

  // Reused by every request; their contents mean nothing between requests.
  std::vector<store::Change> changes_;
  std::string scratch_;
  std::string path_scratch_;
};

}  // namespace vxs::daemon
