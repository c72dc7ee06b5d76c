// Executes the events of a log on a tree, and turns their effects into journal records.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "tools/vxs/ingest/history_sink.hh"
#include "tools/vxs/ingest/log_event.hh"
#include "tools/vxs/ingest/watch_table.hh"
#include "transactions/retry_tracker.hh"

namespace vxs::ingest {

/// Finds what a log reveals about the time before its first line. Pass it all events in order.
class Survey {
 public:
  /// Ignores the events after the first start of the daemon.
  void add(const LogEvent& event);

  /// True if the log begins with the start of the daemon, so that nothing predates it.
  [[nodiscard]] bool is_complete() const noexcept { return is_complete_; }
  /// The domains whose domain path was in use although the log does not show its creation.
  [[nodiscard]] const std::set<DomId>& existing() const noexcept { return existing_; }
  /// Those guests among them that had been introduced.
  [[nodiscard]] const std::set<DomId>& introduced() const noexcept { return introduced_; }

 private:
  std::optional<std::int64_t> start_us_;
  bool may_be_booting_ = true;
  bool has_started_ = false;
  bool is_complete_ = false;
  std::set<DomId> existing_, introduced_;
  std::set<DomId> created_in_log_, introduced_in_log_;
};

struct ReplayCounts {
  std::uint64_t commits = 0;    ///< Requests and transactions that changed the tree.
  std::uint64_t refusals = 0;   ///< Requests that failed, apart from routine errors.
  std::uint64_t conflicts = 0;  ///< Transactions that failed with EAGAIN.
  std::uint64_t replays = 0;    ///< Conflicts that oxenstored resolved without an error.
  std::uint64_t watches = 0;    ///< Registrations.
  std::uint64_t gaps = 0;
  std::uint64_t restarts = 0;
  std::optional<std::int64_t> start_us;  ///< The time of the first event.
};

/// The log decides whether a request succeeded, except as described at is_credible().
/// Memory use is bounded. Not thread-safe.
class Replay {
 public:
  /// `kind` is that of a log. `warnings` must already have the log's caveats. The references must
  /// outlive this object.
  Replay(store::HistorySource::Kind kind, const Survey& survey, HistorySink& sink,
         Warnings& warnings);

  /// Returns false if the tree is full, in which case only finish() may follow. Fails only with the
  /// sink's errors.
  [[nodiscard]] Result<bool> add(LogEvent event);
  /// Ends the history with a commit at `time_us`. Open transactions are discarded.
  [[nodiscard]] Result<void> finish(std::int64_t time_us);

  [[nodiscard]] const ReplayCounts& counts() const noexcept { return counts_; }
  [[nodiscard]] std::size_t node_count() const noexcept { return state_.tree.node_count(); }

 private:
  struct Domain {
    Incarnation incarnation = 0;
    ConnectionId connection = 0;
    DomId target = 0;              ///< The guest that this stub domain serves, or 0.
    std::int64_t added_bytes = 0;  ///< The net growth of the tree through its own requests.
    std::size_t watch_count = 0;
    bool is_introduced = false;
    bool has_shut_down = false;
    bool has_lost_path = false;  ///< Its domain path was removed.
    /// The paths that SET_PERMS gave to the domain. They may since have changed or disappeared.
    std::set<std::string> owned;
  };
  struct Transaction {
    std::vector<LogEvent> requests;
    std::size_t bytes = 0;
    Seq base_seq = 0;  ///< The latest commit before the transaction's first line.
    /// Its `id` counts the transactions of all clients, because a daemon may reuse its own IDs.
    transactions::RetryTracker::Attempt attempt;
    TxId replayed = 0;  ///< See LogEvent.

    [[nodiscard]] bool modifies() const;
  };
  using Transactions = std::map<std::pair<Client, TxId>, Transaction>;

  Result<void> begin(std::int64_t time_us);
  Result<void> dispatch(LogEvent&& event);
  Result<void> add_request(LogEvent&& event);
  /// Returns false if the request must have succeeded, so that an ambiguous error is not its reply.
  [[nodiscard]] bool can_have_failed(const LogEvent& event);
  /// Returns false for a guest's modification that the daemon cannot be assumed to have accepted.
  /// oxenstored logs an error only when it sends it, which a guest can delay by not reading its
  /// ring, so the absence of an error proves nothing.
  [[nodiscard]] bool is_credible(const LogEvent& request);
  void set_target(std::string_view payload);
  /// Returns the event's transaction, which it starts if necessary, and charges it for `bytes`.
  Transaction& open_transaction(const LogEvent& event, std::size_t bytes);
  void add_step(LogEvent&& event);
  /// Removes the transaction. The result has no requests and no start time if it was not open.
  Transaction take_transaction(Client client, TxId id);
  Result<void> commit_transaction(Client client, TxId id);
  Result<void> end_transaction(const LogEvent& end);
  Result<void> add_attempt(const LogEvent& end, const Transaction& transaction,
                           store::AttemptOutcome outcome);
  /// `record` has the fields that describe the transaction, if there is one.
  Result<void> commit(std::span<const LogEvent> requests, store::CommitRecord record);
  /// Handles a request that removes or creates a domain path.
  void track_domain_path(const LogEvent& request);
  [[nodiscard]] std::vector<store::Change> execute_all(std::span<const LogEvent> requests,
                                                       bool is_committed);
  void execute(const LogEvent& request, std::vector<store::Change>& changes);
  void discard_transactions(Client client);
  /// Commits the client's open transaction if it reports the error of a hotplug script.
  Result<void> commit_script_error(Client client);
  void discard_oldest_transactions(const Line& line);

  /// Ends the transactions and watches of a client that has disconnected or was reset.
  Result<void> close(Client client);
  Result<void> change_watch(const LogEvent& event);
  Result<void> close_watches(ConnectionId connection);
  Result<void> lose_watches();
  [[nodiscard]] bool can_show_all_watches() const;

  void note_notification(Client client);
  /// Adds a shutdown event if `request` starts the teardown that a shutdown has triggered.
  Result<void> infer_shutdown(const LogEvent& request);
  Result<void> introduce(DomId domid);
  Result<void> release(DomId domid);
  void forget(DomId domid);
  /// Removes `orphans_`, the nodes of the domain that was released last.
  Result<void> remove_orphans();
  Result<void> add_refusal(const LogEvent& event);
  Result<void> restart();
  Result<void> add_gap(const Line& line);
  Result<void> add_state(const store::StateChange& change);

  /// Starts a new instance of the domain if there is none.
  Domain& domain_of(DomId domid);
  ConnectionId connection_of(Client client);
  /// The result is valid until the next call.
  store::Origin origin_of(Client client);
  void clear_tree();
  [[nodiscard]] bool may_lack_lines() const noexcept {
    return source_.has(store::Caveat::kFiltered) || source_.has(store::Caveat::kSkipped);
  }
  [[nodiscard]] bool is_access_log() const noexcept {
    return source_.kind == store::HistorySource::Kind::kAccessLog;
  }

  store::HistorySource source_;
  const Survey& survey_;
  HistorySink& sink_;
  Warnings& warnings_;
  WorkingTree state_;
  ReplayCounts counts_;

  bool has_started_ = false;  // The first kStart event has been seen.
  Seq seq_ = 0;
  Seq last_commit_seq_ = 1;
  Seq last_gap_seq_ = 0;
  std::int64_t time_us_ = 0;
  Incarnation last_incarnation_ = 0;
  ConnectionId last_connection_ = 0;
  std::map<DomId, Domain> domains_;
  std::size_t owned_bytes_ = 0;
  std::map<std::uint32_t, ConnectionId> sockets_;
  Transactions transactions_;
  std::size_t transaction_bytes_ = 0;
  std::pair<Client, TxId> last_request_;
  TxId transaction_count_ = 0;
  std::map<Client, transactions::RetryTracker> retries_;
  WatchTable watches_;
  bool has_all_watches_ = false;
  std::vector<ConnectionId> replaced_rings_;  // Their watches end after the current commit.
  std::string command_;                       // For origin_of().
  DomId last_released_ = 0;
  std::int64_t last_release_us_ = 0;
  /// The sockets that have just received a @releaseDomain event which no release explains.
  std::set<std::uint32_t> notified_;
  std::int64_t notified_us_ = 0;
  std::vector<std::string> orphans_;
};

}  // namespace vxs::ingest
