// Records how transactions ran and why they failed, for the history. No reply depends on this
// information, so it is omitted if the journal is short of space.
#pragma once

#include <cstdint>
#include <vector>

#include "daemon/server/common/clock.hh"
#include "daemon/server/common/record_log.hh"
#include "daemon/server/connection/connection.hh"
#include "daemon/server/execution/committer.hh"
#include "daemon/server/quotas/accounts.hh"
#include "store/state/record.hh"
#include "transactions/branch.hh"
#include "transactions/head.hh"
#include "transactions/overwrites.hh"

namespace vxs::daemon {

/// Each record is charged to the connection of its transaction. Main thread only.
class TransactionRecorder {
 public:
  /// All references must outlive this object.
  TransactionRecorder(const transactions::Head& head, const RecordLog& log, Committer& committer,
                      Accounts& accounts, Clock& clock)
      : head_(head), log_(log), committer_(committer), accounts_(accounts), clock_(clock) {}

  /// Returns the record for a decision to commit, which the caller appends. Its details are valid
  /// until the next call.
  [[nodiscard]] store::CommitRecord new_commit(Connection& connection,
                                               const transactions::Branch& branch,
                                               const transactions::Decision& decision);
  /// Records any other decision. Success without changes is recorded only for a retry.
  void record_uncommitted(Connection& connection, const transactions::Branch& branch,
                          const transactions::Decision& decision);
  /// Records a transaction that was kAborted or kDisconnected, if it wrote or is a retry.
  void record_abandoned(Connection& connection, transactions::Branch& branch,
                        store::AttemptOutcome outcome);

  /// The number of failed transactions, since the process started, that the journal could not take.
  [[nodiscard]] std::uint64_t unrecorded_count() const noexcept { return unrecorded_count_; }

 private:
  /// Completes and appends a record whose outcome is set.
  void append(Connection& connection, const transactions::Branch& branch,
              store::AttemptRecord record);
  /// Sets the fields that commits and attempts share. `base_seq` is the last base of the branch.
  template <typename Record>
  void describe(const Connection& connection, const transactions::Branch& branch, Seq base_seq,
                Record& record);
  [[nodiscard]] bool has_space(const Connection& connection, std::uint64_t bytes);

  const transactions::Head& head_;
  const RecordLog& log_;
  Committer& committer_;
  Accounts& accounts_;
  Clock& clock_;
  std::vector<store::TransactionStep> steps_;
  transactions::Overwrites overwrites_;
  std::uint64_t unrecorded_count_ = 0;
};

}  // namespace vxs::daemon
