#include "store/history/writer/squash_policy.hh"

#include <algorithm>

#include "store/base/time_text.hh"

namespace vxs::store {
namespace {

constexpr std::int64_t kTokensPerCommit = 1'000'000;
constexpr std::uint64_t kMinCommitsToAttributeLag = 64;

unsigned limit_for_lag(std::int64_t lag_us) noexcept {
  if (lag_us <= SquashPolicy::kLagThresholdUs) return 1;
  if (lag_us <= 4 * SquashPolicy::kLagThresholdUs) return 4;
  return lag_us <= 16 * SquashPolicy::kLagThresholdUs ? 16 : SquashPolicy::kMaxSquashedRecords;
}

unsigned limit_for_budget(std::int64_t balance, std::int64_t capacity) noexcept {
  if (balance > 0) return 1;
  if (balance > -capacity / 4) return 4;
  return balance > -capacity / 2 ? 16 : SquashPolicy::kMaxSquashedRecords;
}

}  // namespace

void SquashPolicy::add_work(Budget& budget, std::uint64_t bytes) noexcept {
  if (budget.work == 0) ++active_domains_;
  budget.work += bytes;
  total_work_ += bytes;
}

void SquashPolicy::decay_work(std::int64_t time_us) noexcept {
  if (time_us - last_decay_us_ < kSecondUs && time_us >= last_decay_us_) return;
  last_decay_us_ = time_us;
  total_work_ = 0;
  active_domains_ = 0;
  for (auto& [domid, budget] : budgets_) {
    budget.work /= 2;
    total_work_ += budget.work;
    if (budget.work != 0) ++active_domains_;
  }
}

unsigned SquashPolicy::admit(DomId domid, std::int64_t time_us, std::int64_t lag_us) {
  if (rate_ == 0) return 1;
  decay_work(time_us);
  const std::int64_t capacity = kTokensPerCommit * rate_;
  const auto [it, inserted] =
      budgets_.try_emplace(domid, Budget{.balance = capacity, .time_us = time_us});
  Budget& budget = it->second;
  // A backward clock step adds no tokens. A long interval is capped, because the bucket would be
  // full anyway.
  const std::int64_t elapsed_us =
      std::clamp<std::int64_t>(time_us - budget.time_us, 0, 2 * kTokensPerCommit);
  budget.time_us = time_us;
  budget.balance = std::min(capacity, budget.balance + elapsed_us * rate_);

  unsigned limit = 1;
  if (std::ranges::find(exempt_domains_, domid) != exempt_domains_.end()) {
    if (budget.balance <= 0) limit = limit_for_lag(lag_us);
  } else {
    limit = limit_for_budget(budget.balance, capacity);
    // If there is too little recent work to attribute the lag to one domain, it applies to all of
    // them.
    const bool causes_lag = total_work_ < kMinCommitsToAttributeLag * kBytesPerCommit ||
                            budget.work * active_domains_ >= total_work_;
    if (causes_lag) limit = std::max(limit, limit_for_lag(lag_us));
  }
  budget.balance = std::max(-capacity, budget.balance - kTokensPerCommit / limit);
  add_work(budget, kBytesPerCommit);
  return limit;
}

void SquashPolicy::charge_omitted(DomId domid, std::int64_t time_us) {
  decay_work(time_us);
  add_work(
      budgets_.try_emplace(domid, Budget{.balance = kTokensPerCommit * rate_, .time_us = time_us})
          .first->second,
      kBytesPerCommit);
}

void SquashPolicy::charge(std::span<const DomId> domains, std::uint64_t bytes) noexcept {
  if (bytes <= kBytesPerCommit) return;
  const std::uint64_t extra_bytes = bytes - kBytesPerCommit;
  const std::uint64_t tokens_per_record =
      extra_bytes * kTokensPerCommit / kBytesPerCommit / domains.size();
  for (const DomId domid : domains) {
    const auto it = budgets_.find(domid);
    if (it == budgets_.end()) continue;
    it->second.balance =
        std::max(-kTokensPerCommit * rate_,
                 it->second.balance - static_cast<std::int64_t>(tokens_per_record));
    add_work(it->second, extra_bytes / domains.size());
  }
}

}  // namespace vxs::store
