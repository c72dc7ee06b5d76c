// The results of a transaction's first requests, which the history shows as its steps. The log of
// a branch has only a hash of each reply.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "protocol/error.hh"
#include "store/state/record.hh"
#include "transactions/operation.hh"

namespace vxs::transactions {

/// Holds at most 5 KiB of data. It is not charged to the memory quota, because recording must not
/// make a request fail; the transactions quota bounds the total. Not thread-safe.
class StepResults {
 public:
  /// Stores the result of the request at `position` in the log. Does nothing unless that is the
  /// first request without a result, so that a replay can restore the results after a restart.
  void add(std::size_t position, const Operation& operation, const OperationReply& reply);

  /// Replaces `steps` with the first requests of `log`, within the limits of
  /// store::TransactionDetails. The steps are valid until the next add().
  void list(std::span<const LoggedOperation> log, std::vector<store::TransactionStep>& steps) const;

 private:
  static constexpr std::size_t kMaxStoredBytes = 4096;

  struct StepResult {
    std::uint32_t data_size = 0;
    bool is_stored = false;  ///< the data is in `data_`
    std::optional<protocol::ErrorCode> error{};
  };

  std::vector<StepResult> results_;
  std::string data_;  ///< concatenated; written values are in the log instead
};

}  // namespace vxs::transactions
