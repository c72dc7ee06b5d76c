#include "store/history/fold_rate.hh"

#include <algorithm>

#include "store/history/time_text.hh"

namespace vxs::store {
namespace {

constexpr std::int64_t kCommit = 1'000'000;
constexpr std::uint64_t kFewCommits = 64;

unsigned for_lag(std::int64_t lag_us) noexcept {
  if (lag_us <= FoldRate::kLagUs) return 1;
  if (lag_us <= 4 * FoldRate::kLagUs) return 4;
  return lag_us <= 16 * FoldRate::kLagUs ? 16 : FoldRate::kMostFolded;
}

unsigned for_budget(std::int64_t left, std::int64_t most) noexcept {
  if (left > 0) return 1;
  if (left > -most / 4) return 4;
  return left > -most / 2 ? 16 : FoldRate::kMostFolded;
}

}  // namespace

void FoldRate::work(Budget& budget, std::uint64_t bytes) noexcept {
  if (budget.work == 0) ++workers_;
  budget.work += bytes;
  all_work_ += bytes;
}

void FoldRate::forget_work(std::int64_t time_us) noexcept {
  if (time_us - worked_us_ < kSecondUs && time_us >= worked_us_) return;
  worked_us_ = time_us;
  all_work_ = 0;
  workers_ = 0;
  for (auto& [domid, budget] : budgets_) {
    budget.work /= 2;
    all_work_ += budget.work;
    if (budget.work != 0) ++workers_;
  }
}

unsigned FoldRate::next(DomId domid, std::int64_t time_us, std::int64_t lag_us) {
  if (rate_ == 0) return 1;
  forget_work(time_us);
  const std::int64_t most = kCommit * rate_;
  const auto [at, fresh] = budgets_.try_emplace(domid, Budget{.left = most, .time_us = time_us});
  Budget& budget = at->second;
  // A backward clock step adds no tokens. A long interval is capped, because the bucket would be
  // full anyway.
  const std::int64_t passed = std::clamp<std::int64_t>(time_us - budget.time_us, 0, 2 * kCommit);
  budget.time_us = time_us;
  budget.left = std::min(most, budget.left + passed * rate_);

  unsigned folded = 1;
  if (std::ranges::find(without_rate_, domid) != without_rate_.end()) {
    if (budget.left <= 0) folded = for_lag(lag_us);
  } else {
    folded = for_budget(budget.left, most);
    // With so little recent work, the lag cannot be attributed to any domain, so it applies to all
    // of them.
    const bool makes_it_lag =
        all_work_ < kFewCommits * kBytesOfCommit || budget.work * workers_ >= all_work_;
    if (makes_it_lag) folded = std::max(folded, for_lag(lag_us));
  }
  budget.left = std::max(-most, budget.left - kCommit / folded);
  work(budget, kBytesOfCommit);
  return folded;
}

void FoldRate::left_out(DomId domid, std::int64_t time_us) {
  forget_work(time_us);
  work(budgets_.try_emplace(domid, Budget{.left = kCommit * rate_, .time_us = time_us})
           .first->second,
       kBytesOfCommit);
}

void FoldRate::charge(std::span<const DomId> domains, std::uint64_t bytes) noexcept {
  if (bytes <= kBytesOfCommit) return;
  const std::uint64_t more = bytes - kBytesOfCommit;
  const std::uint64_t share = more * kCommit / kBytesOfCommit / domains.size();
  for (const DomId domid : domains) {
    const auto at = budgets_.find(domid);
    if (at == budgets_.end()) continue;
    at->second.left =
        std::max(-kCommit * rate_, at->second.left - static_cast<std::int64_t>(share));
    work(at->second, more / domains.size());
  }
}

}  // namespace vxs::store
