#include "daemon/server/connection/transaction_log.hh"

#include <algorithm>
#include <string>

#include "store/base/crash_point.hh"

namespace vxs::daemon {
namespace {

/// Smaller logs are not worth compacting.
constexpr std::uint64_t kMinCompactBytes = 64 * 1024;

void encode_to(std::string& out, const transactions::BranchLogEntry& entry) {
  const std::size_t size = transactions::encoded_size(entry);
  out.resize(out.size() + size);
  transactions::encode(entry, out.data() + out.size() - size);
}

}  // namespace

void TransactionLog::add(const transactions::BranchLogEntry& entry) {
  if (entry.kind == transactions::BranchLogEntry::Kind::kEnded) ++ended_count_;
  if (incomplete_) return;
  entry_.clear();
  encode_to(entry_, entry);
  incomplete_ = !bytes_.append(entry_);
  VXS_CRASH_POINT("transaction-logged");
}

void TransactionLog::drop_ended(store::PermTable& table) {
  if (incomplete_ || bytes_.size() < std::max(kMinCompactBytes, 2 * compacted_size_)) return;
  ended_count_ = 0;
  const auto open = transactions::read_branch_log(bytes_.view(), table);
  if (!open) return;
  std::string compacted;
  for (const auto& transaction : *open) {
    encode_to(compacted,
              {.tx_id = transaction.id, .kind = transactions::BranchLogEntry::Kind::kStarted});
    for (const auto& entry : transaction.entries) encode_to(compacted, entry);
  }
  compacted_size_ = compacted.size();
  (void)bytes_.rewrite(bytes_.begin(), compacted, bytes_.begin() + compacted.size());
}

}  // namespace vxs::daemon
