// The open transactions of all connections: starts them, executes requests within them, rebases
// them, and commits or aborts them. Each transaction is a transactions::Branch, which decides
// whether it conflicts. This class adds what a branch has no access to: quotas, the journal, the
// log that survives a restart, and the charge for causing a conflict.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>

#include "daemon/server/common/clock.hh"
#include "daemon/server/common/observer.hh"
#include "daemon/server/common/record_log.hh"
#include "daemon/server/connection/connection.hh"
#include "daemon/server/connection/request.hh"
#include "daemon/server/connection/rings.hh"
#include "daemon/server/delivery/delivery.hh"
#include "daemon/server/execution/committer.hh"
#include "daemon/server/execution/transaction_recorder.hh"
#include "daemon/server/quotas/accounts.hh"
#include "daemon/server/quotas/fairness.hh"
#include "protocol/wire.hh"
#include "transactions/branch.hh"
#include "transactions/branch_set.hh"
#include "transactions/head.hh"
#include "transactions/operation.hh"

namespace vxs::daemon {

/// The branches are owned by their connections (Connection::branches), but only this class adds and
/// removes them. The data of a reply is valid until the next call. Main thread only.
class Transactions {
 public:
  /// All references must outlive this object.
  Transactions(transactions::Head& head, const RecordLog& log, Committer& committer,
               Delivery& delivery, Accounts& accounts, TransactionGuards& guards, Rings& rings,
               Clock& clock, Observer& observer, CrashLedger& crashes,
               transactions::SnapshotLimits limits);

  /// Implements TRANSACTION_START (B12).
  [[nodiscard]] Reply start(Connection& connection);
  /// Executes an operation within a transaction. REQUIRES: request.branch is set.
  [[nodiscard]] transactions::OperationReply execute(const Request& request,
                                                     const transactions::Operation& operation);
  /// A cheap test. If it returns false, prepare() has nothing to do.
  [[nodiscard]] static bool needs_preparation(const Connection& connection,
                                              const protocol::Header& header) noexcept {
    return connection.account && (header.tx_id != 0 || connection.branch_loader ||
                                  connection.account->superseded().bytes > kMaxSupersededBytes);
  }
  /// Does a batch of the work that must precede a guest's request, and returns whether the request
  /// may be executed now. The guest thus uses its own turns to restore its transactions after a
  /// restart, to free the old versions that its writes have left behind, and to rebase a large
  /// transaction before the commit. See Server::prepare().
  [[nodiscard]] bool prepare(Connection& connection, const protocol::Header& header,
                             std::string_view payload);
  /// Implements TRANSACTION_END (B13). REQUIRES: request.branch is set.
  [[nodiscard]] Reply end(const Request& request, bool commit);

  /// Discards a transaction. Does nothing if it is not open.
  void drop(Connection& connection, TxId id);
  /// Discards all of the connection's transactions. Must be called before it is destroyed.
  void drop_all(Connection& connection);
  /// Like drop_all(), but records the transactions as disconnected. Use it if the client has gone
  /// or was reset, and not if the next process may resume them.
  void abandon_all(Connection& connection);
  /// Reopens the transactions that the previous process wrote to Connection::log, on the current
  /// version of the tree. For a guest this takes constant time, and prepare() or rebase_old() does
  /// the rest. If the log is invalid, logs an error and reopens none.
  void resume(Connection& connection);

  /// Rebases open transactions so that they do not keep old versions of the tree in memory (see
  /// BranchSet). Runs for about 0.25 ms. If it returns true, there is more to do: serve clients,
  /// then call it again.
  bool rebase_old();
  /// Returns true if old versions of the tree are within their limit. Otherwise calls rebase_old(),
  /// and returns whether it has finished.
  [[nodiscard]] bool free_old_versions() {
    return !branches_.exceeds_memory_limit(head_) || !rebase_old();
  }

  /// A guest whose transactions are still being loaded counts as having one.
  [[nodiscard]] std::size_t open_count() const noexcept {
    return branches_.size() + loading_.size();
  }
  /// The number of transactions, since the process started, that were committed as merges.
  [[nodiscard]] std::uint64_t merge_count() const noexcept { return merge_count_; }
  /// The number of transactions, since the process started, that failed with EAGAIN.
  [[nodiscard]] std::uint64_t conflict_count() const noexcept { return conflict_count_; }
  /// See TransactionRecorder::unrecorded_count().
  [[nodiscard]] std::uint64_t unrecorded_count() const noexcept {
    return recorder_.unrecorded_count();
  }

 private:
  /// A guest that has added more than this to old versions of the tree waits while they exceed
  /// their limit.
  static constexpr std::uint64_t kMaxSupersededBytes = 1U << 20;

  /// Continues Connection::branch_loader, and opens the transactions if it finishes.
  void load(Connection& connection, std::size_t steps);
  /// Parts of prepare(), with the same result.
  bool free_superseded(Account& account);
  bool prepare_commit(Connection& connection, transactions::Branch& branch);
  void add(Connection& connection, std::unique_ptr<transactions::Branch> branch);
  /// Called when a transaction fails with EAGAIN. Deducts a credit from the guest that caused the
  /// conflict (E13).
  void charge_for_conflict(Connection& connection, const transactions::Branch& branch,
                           const transactions::Conflict& conflict);

  transactions::Head& head_;
  const RecordLog& log_;
  Committer& committer_;
  Delivery& delivery_;
  Accounts& accounts_;
  TransactionGuards& guards_;
  Rings& rings_;
  Clock& clock_;
  Observer& observer_;
  CrashLedger& crashes_;
  TransactionRecorder recorder_;
  transactions::BranchSet branches_;
  std::map<ConnectionId, Connection*> loading_;  ///< the connections that have a branch_loader
  std::uint64_t merge_count_ = 0;
  std::uint64_t conflict_count_ = 0;
  std::string scratch_;  ///< holds the data of the latest reply
};

}  // namespace vxs::daemon
