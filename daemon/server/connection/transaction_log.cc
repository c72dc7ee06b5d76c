#include "daemon/server/connection/transaction_log.hh"

#include <algorithm>
#include <string>

#include "store/base/crash_point.hh"

namespace vxs::daemon {
namespace {

/// Smaller logs are not worth compacting.
constexpr std::uint64_t kMinCompactBytes = 64 * 1024;

}  // namespace

void TransactionLog::add(const transactions::BranchLogEntry& entry) {
  if (entry.kind == transactions::BranchLogEntry::Kind::kEnded) ++ended_count_;
  if (incomplete_) return;
  entry_.resize(transactions::encoded_size(entry));
  transactions::encode(entry, entry_.data());
  incomplete_ = !bytes_.append(entry_);
  VXS_CRASH_POINT("transaction-logged");
}

void TransactionLog::drop_ended() {
  if (incomplete_ || bytes_.size() < std::max(kMinCompactBytes, 2 * compacted_size_)) return;
  ended_count_ = 0;
  const auto compacted = transactions::without_ended(bytes_.view());
  if (!compacted) return;
  compacted_size_ = compacted->size();
  (void)bytes_.rewrite(bytes_.begin(), *compacted, bytes_.begin() + compacted->size());
}

}  // namespace vxs::daemon
