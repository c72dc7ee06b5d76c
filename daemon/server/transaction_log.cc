#include "daemon/server/transaction_log.hh"

#include <algorithm>
#include <string>

#include "store/crash_point.hh"

namespace vxs::daemon {
namespace {

/// Smaller logs are not worth compacting.
constexpr std::uint64_t kCompactFrom = 64 * 1024;

void encode_to(std::string& out, const transactions::BranchLogEntry& entry) {
  const std::size_t size = transactions::encoded_size(entry);
  out.resize(out.size() + size);
  transactions::encode(entry, out.data() + out.size() - size);
}

}  // namespace

void TransactionLog::add(const transactions::BranchLogEntry& entry) {
  if (entry.kind == transactions::BranchLogEntry::Kind::kEnded) ++ended_;
  if (broken_) return;
  entry_.clear();
  encode_to(entry_, entry);
  broken_ = !bytes_.append(entry_);
  VXS_CRASH_POINT("transaction-logged");
}

void TransactionLog::drop_ended(store::PermTable& table) {
  if (broken_ || bytes_.size() < std::max(kCompactFrom, 2 * kept_)) return;
  ended_ = 0;
  const auto open = transactions::read_branch_log(bytes_.view(), table);
  if (!open) return;
  std::string kept;
  for (const auto& transaction : *open) {
    encode_to(kept,
              {.tx_id = transaction.id, .kind = transactions::BranchLogEntry::Kind::kStarted});
    for (const auto& entry : transaction.entries) encode_to(kept, entry);
  }
  kept_ = kept.size();
  (void)bytes_.rewrite(bytes_.begin(), kept, bytes_.begin() + kept.size());
}

}  // namespace vxs::daemon
