// Protects privileged transactions from guests that write what they read (docs/architecture.md,
// "Quotas and fairness", XSA-206).
//
// After a client's third lost transaction in a row, its next one is guarded from its start for 50
// ms. Meanwhile guests' writes to what the lost one read wait, each for at most 50 ms. Only
// privileged clients are guarded, so that no guest gains by losing; and for the last move of its
// base a guest's transaction (Server::prepare()), because others could make it move for ever.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string_view>
#include <vector>

#include "daemon/server/read_set.hh"
#include "protocol/ids.hh"

namespace vxs::daemon {

/// One thread. The caller gives the time.
class Guards {
 public:
  static constexpr unsigned kLosses = 3;
  static constexpr std::int64_t kLongestUs = 50'000;

  void begin(ConnectionId connection, TxId transaction, std::shared_ptr<const ReadSet> read_set,
             std::int64_t now_us);
  /// Harmless for a transaction that is not guarded.
  void end(ConnectionId connection, TxId transaction);

  [[nodiscard]] bool empty() const noexcept { return guards_.empty(); }
  /// Until when a write of `writer`, a guest, to `path` has to wait: for transactions of others.
  /// Nothing: it need not wait.
  [[nodiscard]] std::optional<std::int64_t> wait_for(ConnectionId writer, std::string_view path,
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
