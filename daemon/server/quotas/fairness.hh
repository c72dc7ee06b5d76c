// Protects privileged transactions from being starved by conflicting guest writes
// (docs/explanation/architecture.md, "Quotas and fairness"; XSA-206).
//
// After three consecutive conflicts, a client's next transaction is guarded for its first 50 ms.
// During that time, guest writes to nodes that the failed transaction read are delayed, by at most
// 50 ms each. Only privileged clients get this protection, so that a guest cannot gain priority by
// provoking conflicts. As an exception, a guest's transaction is guarded during its final rebase
// (Transactions::prepare()), because other guests could otherwise force it to rebase indefinitely.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string_view>
#include <vector>

#include "daemon/server/quotas/read_set.hh"
#include "protocol/ids.hh"

namespace vxs::daemon {

/// The set of guarded transactions. Not thread-safe. All times are monotonic and supplied by the
/// caller.
class TransactionGuards {
 public:
  static constexpr unsigned kConflictThreshold = 3;
  static constexpr std::int64_t kMaxDurationUs = 50'000;

  void begin(ConnectionId connection, TxId transaction, std::shared_ptr<const ReadSet> read_set,
             std::int64_t now_us);
  /// Does nothing if the transaction is not guarded.
  void end(ConnectionId connection, TxId transaction);

  [[nodiscard]] bool empty() const noexcept { return guards_.empty(); }
  /// Returns the time until which guest `writer` must delay a write to `path`, or nullopt if it can
  /// proceed. The writer's own transactions are ignored.
  [[nodiscard]] std::optional<std::int64_t> blocked_until(ConnectionId writer,
                                                          std::string_view path,
                                                          std::int64_t now_us);

 private:
  struct Guard {
    ConnectionId connection;
    TxId transaction;
    std::shared_ptr<const ReadSet> read_set;
    std::int64_t until_us;
  };
  std::vector<Guard> guards_;
};

}  // namespace vxs::daemon
