#include "daemon/server/quotas/account.hh"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "daemon/server/quotas/accounts.hh"
#include "store/base/byte_size.hh"

namespace vxs::daemon {

using config::Quota;
using logging::TraceSwitch;

namespace {

std::uint64_t add_signed(std::uint64_t value, std::int64_t delta) noexcept {
  return static_cast<std::uint64_t>(static_cast<std::int64_t>(value) + delta);
}

}  // namespace

void Account::add(Quota quota, std::int64_t count) {
  Usage& entry = usage_[static_cast<std::size_t>(quota)];
  entry.used = add_signed(entry.used, count);
  record_peak(quota, entry.used);
  Observer& observer = accounts_.observer_;
  if (count != 0 && observer.wants(TraceSwitch::kAcc)) {
    observer.usage_changed(owner_.domid, config::quota_info(quota).name, entry.used, count);
  }
}

void Account::record_peak(Quota quota, std::uint64_t value) noexcept {
  Usage& entry = usage_[static_cast<std::size_t>(quota)];
  entry.peak = std::max(entry.peak, value);
  accounts_.update_peak(*this, quota, value);
}

void Account::add_memory(std::int64_t& part, std::int64_t bytes) {
  part += bytes;
  add(Quota::kMemory, bytes);
  if (!limits_) return;
  const std::uint64_t soft = limit(Quota::kSoftMemory);
  const std::uint64_t used = usage(Quota::kMemory).used;
  const bool above = soft != 0 && used > soft;
  if (above && !above_soft_limit_) {
    Usage& entry = usage_[static_cast<std::size_t>(Quota::kSoftMemory)];
    ++entry.exceeded;
    entry.last_exceeded_us = accounts_.clock_.wall_us();
    accounts_.log_warning(*this, [&] {
      return fmt::format("domain {} is using {} of memory, above its soft-memory quota of {}",
                         owner_.domid, format_size(used), format_size(soft));
    });
  }
  above_soft_limit_ = above;
  update_throttling();
}

void Account::add_nodes(std::int64_t nodes, std::int64_t bytes) {
  add(Quota::kNodes, nodes);
  add_memory(memory_.nodes, bytes);
}

void Account::add_watches(std::int64_t count, std::int64_t bytes) {
  add(Quota::kWatches, count);
  add_memory(memory_.watches, bytes);
}

void Account::add_transactions(std::int64_t count, std::int64_t bytes) {
  add(Quota::kTransactions, count);
  add_memory(memory_.transactions, bytes);
}

void Account::add_queued(std::int64_t bytes) { add_memory(memory_.queue, bytes); }

void Account::record_exceeded(Quota quota) {
  Usage& entry = usage_[static_cast<std::size_t>(quota)];
  ++entry.exceeded;
  entry.last_exceeded_us = accounts_.clock_.wall_us();
  accounts_.log_warning(*this, [&] {
    return fmt::format("domain {} exceeded its {} quota (limit {}); see 'vxs quota {}'",
                       owner_.domid, config::quota_info(quota).name, limit(quota), owner_.domid);
  });
}

bool Account::has_memory(const transactions::Owner& owner, std::uint64_t bytes) const noexcept {
  if (owner == owner_) return fits(Quota::kMemory, bytes);
  const Account* other = accounts_.find(owner);
  return other == nullptr || other->fits(Quota::kMemory, bytes);
}

namespace {

Quota to_quota(transactions::Resource resource) noexcept {
  switch (resource) {
    case transactions::Resource::kNodes:
      return Quota::kNodes;
    case transactions::Resource::kNodeSize:
      return Quota::kNodeSize;
    case transactions::Resource::kTransactionNodes:
      return Quota::kTransactionNodes;
    case transactions::Resource::kMemory:
      break;
  }
  return Quota::kMemory;
}

}  // namespace

void Account::record_peak(transactions::Resource resource, std::uint64_t value) noexcept {
  record_peak(to_quota(resource), value);
}

void Account::record_exceeded(transactions::Resource resource, const transactions::Owner& owner) {
  Account* other = owner == owner_ ? this : accounts_.find(owner);
  if (other != nullptr) other->record_exceeded(to_quota(resource));
}

// --- throttling ----------------------------------------------------------------

std::uint8_t Account::throttle_reasons() const noexcept {
  if (!limits_) return 0;
  std::uint8_t reasons = 0;
  // Throttle as soon as the limit is reached, because the next request would exceed it.
  if (!fits(Quota::kOutstanding, 1)) reasons |= kThrottleOutstanding;
  // Throttle only while output is queued, because sending it frees memory. A guest that is over its
  // quota only because of nodes that dom0 assigned to it must still be able to send the requests
  // that remove them (G4).
  if (!fits(Quota::kMemory, 0) && memory_.queue > 0) reasons |= kThrottleMemory;
  if (credits_ <= 0) reasons |= kThrottleCredits;
  if (accounts_.journal_space_low() && journal_round_ == accounts_.round_ &&
      journal_used_ >= accounts_.journal_share() && !accounts_.is_light_writer(*this)) {
    reasons |= kThrottleJournal;
  }
  return reasons;
}

void Account::update_throttling() {
  if (dirty_ || (throttle_reasons() != 0) == throttled_) return;
  dirty_ = true;
  accounts_.dirty_.push_back(shared_from_this());
}

/// Counts throttling for the `outstanding` quota as exceeding that quota, because throttling is how
/// it is enforced. No warning is logged.
void Account::record_throttling() {
  if ((throttle_reasons() & kThrottleOutstanding) == 0) return;
  Usage& entry = usage_[static_cast<std::size_t>(Quota::kOutstanding)];
  ++entry.exceeded;
  entry.last_exceeded_us = accounts_.clock_.wall_us();
}

void Account::refill(std::int64_t now_us) noexcept {
  const std::int64_t earned = (now_us - last_refill_us_) / kCreditIntervalUs;
  credits_ = std::min(kMaxCredits, credits_ + earned);
  last_refill_us_ = credits_ == kMaxCredits ? now_us : last_refill_us_ + earned * kCreditIntervalUs;
}

void Account::schedule_refill() {
  if (std::exchange(refilling_, true)) return;
  accounts_.refilling_.push_back(shared_from_this());
}

std::uint32_t Account::credits_full_ms() const noexcept {
  if (credits_ == kMaxCredits) return 0;
  const std::int64_t full_us = last_refill_us_ + (kMaxCredits - credits_) * kCreditIntervalUs;
  return static_cast<std::uint32_t>((full_us + 999) / 1000);  // round up
}

void Account::restore_credits(std::uint32_t full_ms, std::int64_t now_us) {
  if (!limits_ || full_ms == 0) return;
  const std::int64_t now_ms = now_us / 1000;
  const auto distance = static_cast<std::int32_t>(full_ms - static_cast<std::uint32_t>(now_ms));
  const std::int64_t full_us = (now_ms + distance) * 1000;
  const std::int64_t missing = (full_us - now_us + kCreditIntervalUs - 1) / kCreditIntervalUs;
  if (missing <= 0 || missing > 2 * kMaxCredits + 1) return;
  credits_ = std::max(kMaxCredits - missing, -kMaxCredits);
  last_refill_us_ = full_us - (kMaxCredits - credits_) * kCreditIntervalUs;
  schedule_refill();
  update_throttling();
}

void Account::charge_credit(std::int64_t now_us, Seq seq) {
  if (!limits_ || seq <= last_charged_seq_) return;
  last_charged_seq_ = seq;
  refill(now_us);
  credits_ = std::max(credits_ - 1, -kMaxCredits);
  if (accounts_.observer_.wants(TraceSwitch::kWrl)) {
    accounts_.observer_.rate_limited(
        owner_.domid,
        fmt::format(
            "charged for commit {}, which caused a conflict in another domain; credits left: {}",
            seq, credits_));
  }
  schedule_refill();
  if (credits_ == 0) {
    accounts_.log_warning(*this, [&] {
      return fmt::format(
          "throttling domain {}: its writes caused too many transaction conflicts in other domains",
          owner_.domid);
    });
  }
  update_throttling();
}

void Account::record_write(std::uint64_t bytes, std::uint64_t journal_bytes) {
  if (!limits_) return;
  const std::int64_t now = accounts_.clock_.monotonic_us();
  recent_writes_.add(bytes, now);
  accounts_.recent_writes_.add(bytes, now);
  accounts_.update_journal_shares(journal_bytes);
  if (!accounts_.journal_space_low()) return;
  if (journal_round_ != accounts_.round_) {
    journal_round_ = accounts_.round_;
    journal_used_ = 0;
  }
  journal_used_ += bytes;
  if (accounts_.observer_.wants(TraceSwitch::kWrl)) {
    accounts_.observer_.rate_limited(
        owner_.domid, fmt::format("has used {} of its {}-byte share of the nearly full journal",
                                  journal_used_, accounts_.journal_share()));
  }
  if (journal_used_ >= accounts_.journal_share() && !throttled_) {
    accounts_.log_warning(*this, [&] {
      return fmt::format(
          "throttling domain {} until journal space is freed: the journal is nearly full "
          "and the domain has exhausted its share",
          owner_.domid);
    });
  }
  update_throttling();
}

// --- requests in flight ----------------------------------------------------------

RequestInFlight::RequestInFlight(std::shared_ptr<Account> account) : account_(std::move(account)) {
  account_->add(Quota::kOutstanding, 1);
  if (!account_->fits(Quota::kOutstanding, 1)) account_->update_throttling();
}

RequestInFlight::~RequestInFlight() {
  account_->add(Quota::kOutstanding, -1);
  account_->update_throttling();
}

}  // namespace vxs::daemon
