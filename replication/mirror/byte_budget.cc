#include "replication/mirror/byte_budget.hh"

#include <algorithm>

namespace vxs::replication {
namespace {

constexpr std::uint64_t kRevisionOverhead = 128;
/// etcd's database has pages of 4 KiB with at least two keys each, so a key can waste half a page.
constexpr std::uint64_t kMaxPageSlack = 2048;
constexpr std::chrono::seconds kThrottledFor{30};

std::uint64_t heartbeat_cost(std::chrono::milliseconds interval) {
  return kTransactionCost * static_cast<std::uint64_t>(kSupersededLifetime / interval + 1);
}

}  // namespace

std::uint64_t put_cost(std::uint64_t bytes) noexcept {
  return bytes + kRevisionOverhead + std::min(bytes, kMaxPageSlack);
}

void ByteBudget::advance(Time now) {
  now_ = now;
  while (!releases_.empty() && releases_.begin()->first <= now) {
    used_ -= releases_.begin()->second;
    superseded_ -= releases_.begin()->second;
    releases_.erase(releases_.begin());
  }
}

void ByteBudget::charge(std::uint64_t added, std::uint64_t stored) {
  // `stored` can include keys that an earlier process wrote without reporting them.
  used_ = std::max(used_ + added, stored + superseded_);
  const std::uint64_t newly_superseded = used_ - stored - superseded_;
  if (newly_superseded == 0) return;
  superseded_ += newly_superseded;
  releases_[std::chrono::ceil<std::chrono::seconds>(now_ + kSupersededLifetime)] +=
      newly_superseded;
}

void ByteBudget::inherit(std::uint64_t used) noexcept {
  used_ = std::max(used_, std::min(used, limit_));
}

std::uint64_t ByteBudget::available() const noexcept { return limit_ - std::min(used_, limit_); }

bool ByteBudget::is_throttled() const noexcept {
  return throttled_at_ && now_ - *throttled_at_ < kThrottledFor;
}

MirrorBudget::MirrorBudget(std::uint64_t limit, std::chrono::milliseconds interval)
    : journal(limit - limit / 4 - heartbeat_cost(interval)), vms(limit / 4) {}

}  // namespace vxs::replication
