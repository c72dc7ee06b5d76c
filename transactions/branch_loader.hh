// Restores the open transactions of one connection from the log of a previous daemon process.
#pragma once

#include <cstddef>
#include <map>
#include <memory>
#include <string_view>
#include <utility>

#include "transactions/branch.hh"
#include "transactions/branch_log.hh"

namespace vxs::transactions {

/// Reads the log in batches, because a guest controls its size. Evaluates no request: each branch
/// replays its own log when it is used or rebased. Not thread-safe.
class BranchLoader {
 public:
  using Branches = std::map<TxId, std::unique_ptr<Branch>>;

  /// The current version of `head` becomes the base of every branch, however long the loading
  /// takes. It must not be older than any version that the transactions have seen.
  /// `options.key` must be the original one.
  BranchLoader(Head head, const Caller& caller, const BranchOptions& options)
      : base_(std::move(head)), caller_(caller), options_(options) {}

  /// Continues to read `log` for about `steps` steps, and returns true if it reached the end. The
  /// log may move or grow between calls. Fails if decode_entry() fails, if an open transaction is
  /// started again, or if another entry refers to a transaction that is not open.
  [[nodiscard]] Result<bool, BranchLogError> advance(std::string_view log, std::size_t steps);
  /// See Branch::set_caller().
  void set_caller(const Caller& caller) {
    caller_ = caller;
    for (const auto& [id, branch] : open_) branch->set_caller(caller);
  }
  /// Returns the transactions that are open at the end of the log.
  [[nodiscard]] Branches take() noexcept { return std::move(open_); }

 private:
  Head base_;
  Caller caller_;
  BranchOptions options_;
  std::size_t offset_ = 0;
  Branches open_;
};

}  // namespace vxs::transactions
