#include "daemon/logging/rate_limiter.hh"

#include <fmt/format.h>

#include <utility>

#include "store/base/plural.hh"

namespace vxs::logging {

RateLimiter::RateLimiter() : RateLimiter(Options{}) {}

RateLimiter::RateLimiter(const Options& options) : options_(options) {}

std::optional<std::uint64_t> RateLimiter::admit(std::uint64_t key, Clock::time_point now) {
  Budget& budget = budget_for(key, now);
  if (budget.written == 0 || now - budget.window_start >= options_.interval) {
    budget.window_start = now;
    budget.written = 0;
  }
  if (budget.written >= options_.burst) {
    ++budget.suppressed;
    return std::nullopt;
  }
  ++budget.written;
  return std::exchange(budget.suppressed, 0);
}

std::optional<std::string> RateLimiter::filter(std::uint64_t key, Clock::time_point now,
                                               std::string_view message) {
  const auto suppressed = admit(key, now);
  if (!suppressed) return std::nullopt;
  if (*suppressed == 0) return std::string(message);
  return fmt::format("{} ({} suppressed)", message, plural(*suppressed, "similar message"));
}

void RateLimiter::remove(std::uint64_t key) { budgets_.erase(key); }

RateLimiter::Budget& RateLimiter::budget_for(std::uint64_t key, Clock::time_point now) {
  if (const auto found = budgets_.find(key); found != budgets_.end()) return found->second;
  if (budgets_.size() >= options_.max_keys) drop_idle(now);
  if (budgets_.size() >= options_.max_keys) return overflow_;
  return budgets_[key];
}

void RateLimiter::drop_idle(Clock::time_point now) {
  // Scan a full table at most once per interval, so that a flood of new keys costs O(1) per key.
  if (now - last_drop_ < options_.interval && last_drop_ != Clock::time_point{}) return;
  last_drop_ = now;
  std::erase_if(budgets_, [&](const auto& entry) {
    return now - entry.second.window_start >= options_.interval;
  });
}

}  // namespace vxs::logging
