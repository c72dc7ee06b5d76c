#include "daemon/server/quotas/fairness.hh"

#include <algorithm>
#include <utility>

namespace vxs::daemon {

void TransactionGuards::begin(ConnectionId connection, TxId transaction,
                              std::shared_ptr<const ReadSet> read_set, std::int64_t now_us) {
  guards_.push_back(Guard{.connection = connection,
                          .transaction = transaction,
                          .read_set = std::move(read_set),
                          .until_us = now_us + kMaxDurationUs});
}

void TransactionGuards::end(ConnectionId connection, TxId transaction) {
  std::erase_if(guards_, [&](const Guard& guard) {
    return guard.connection == connection && guard.transaction == transaction;
  });
}

std::optional<std::int64_t> TransactionGuards::blocked_until(ConnectionId writer,
                                                             std::string_view path,
                                                             std::int64_t now_us) {
  std::erase_if(guards_, [now_us](const Guard& guard) { return guard.until_us <= now_us; });
  std::optional<std::int64_t> until;
  for (const Guard& guard : guards_) {
    if (guard.connection == writer || !guard.read_set->may_conflict_with(path)) continue;
    until = std::max(until.value_or(guard.until_us), guard.until_us);
  }
  return until;
}

}  // namespace vxs::daemon
