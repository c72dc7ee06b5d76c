// Infers which transactions are retries. The protocol does not link a retry to its failed attempt.
#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

#include "protocol/ids.hh"
#include "store/state/record.hh"
#include "transactions/branch.hh"

namespace vxs::transactions {

/// The recent conflicts of one connection. A transaction retries a conflict if it starts within
/// kWindowUs after it, and their first requests have the same type and path. Not thread-safe.
class RetryTracker {
 public:
  static constexpr std::int64_t kWindowUs = 5'000'000;

  /// The properties of a transaction on which the inference depends.
  struct Attempt {
    TxId id = 0;
    std::int64_t started_us = 0;
    store::RetryLink retry{};
  };

  /// Adds the conflict of `branch`, whose record is `seq`. `next_id` is the ID of the connection's
  /// next transaction. `now_us` is on the clock of Branch::started_us().
  void add_conflict(const Branch& branch, Seq seq, TxId next_id, std::int64_t now_us);
  /// Removes the latest conflict that `branch` retries, and returns the link to it. The link is
  /// empty if there is none. `first` is the first request of the branch.
  [[nodiscard]] store::RetryLink take(const Branch& branch, const Operation& first);
  /// The same for a transaction that has no Branch, because another daemon executed it.
  void add_conflict(const Attempt& attempt, const Operation& first, Seq seq, TxId next_id,
                    std::int64_t now_us);
  [[nodiscard]] store::RetryLink take(const Attempt& attempt, const Operation& first);
  void clear() noexcept { conflicts_.clear(); }

 private:
  /// The threads of a kernel or a toolstack share a connection, so their attempts interleave.
  static constexpr std::size_t kMaxConflicts = 8;

  struct FailedAttempt {
    store::RetryLink link;  ///< for its retry
    std::int64_t deadline_us = 0;
    std::uint64_t path_hash = 0;
    TxId next_id = 0;
    OperationKind kind = OperationKind::kRead;
  };

  std::vector<FailedAttempt> conflicts_;  ///< newest first
};

}  // namespace vxs::transactions
