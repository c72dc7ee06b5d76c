#include "daemon/server/account.hh"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "daemon/server/accounts.hh"
#include "store/byte_size.hh"

namespace vxs::daemon {

using config::Quota;
using logging::TraceSwitch;

namespace {

std::uint64_t moved(std::uint64_t value, std::int64_t by) noexcept {
  return static_cast<std::uint64_t>(static_cast<std::int64_t>(value) + by);
}

}  // namespace

void Account::add(Quota quota, std::int64_t count) {
  Level& level = levels_[static_cast<std::size_t>(quota)];
  level.now = moved(level.now, count);
  saw(quota, level.now);
  Observer& observer = accounts_.observer_;
  if (count != 0 && observer.wants(TraceSwitch::kAcc)) {
    observer.usage(owner_.domid, config::quota_info(quota).name, level.now, count);
  }
}

void Account::saw(Quota quota, std::uint64_t value) noexcept {
  Level& level = levels_[static_cast<std::size_t>(quota)];
  level.highest = std::max(level.highest, value);
  accounts_.raise(*this, quota, value);
}

void Account::add_memory(std::int64_t& part, std::int64_t bytes) {
  part += bytes;
  add(Quota::kMemory, bytes);
  if (!limits_) return;
  const std::uint64_t soft = limit(Quota::kSoftMemory);
  const std::uint64_t used = level(Quota::kMemory).now;
  const bool above = soft != 0 && used > soft;
  if (above && !above_soft_) {
    Level& level = levels_[static_cast<std::size_t>(Quota::kSoftMemory)];
    ++level.refused;
    level.refused_us = accounts_.clock_.wall_us();
    accounts_.say(*this, [&] {
      return fmt::format("domain {} is using {} of memory, above its soft-memory quota of {}",
                         owner_.domid, store::format_size(used), store::format_size(soft));
    });
  }
  above_soft_ = above;
  reconsider();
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

void Account::hit(Quota quota) {
  Level& level = levels_[static_cast<std::size_t>(quota)];
  ++level.refused;
  level.refused_us = accounts_.clock_.wall_us();
  accounts_.say(*this, [&] {
    return fmt::format("domain {} exceeded its {} quota (limit {}); see `vxs quota {}`",
                       owner_.domid, config::quota_info(quota).name, limit(quota), owner_.domid);
  });
}

bool Account::has_memory(const transactions::Owner& owner, std::uint64_t bytes) const noexcept {
  if (owner == owner_) return fits(Quota::kMemory, bytes);
  const Account* other = accounts_.find(owner);
  return other == nullptr || other->fits(Quota::kMemory, bytes);
}

namespace {

Quota quota_of(transactions::Resource resource) noexcept {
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

void Account::saw(transactions::Resource resource, std::uint64_t value) noexcept {
  saw(quota_of(resource), value);
}

void Account::refused(transactions::Resource resource, const transactions::Owner& owner) {
  Account* other = owner == owner_ ? this : accounts_.find(owner);
  if (other != nullptr) other->hit(quota_of(resource));
}

// --- throttling ----------------------------------------------------------------

std::uint8_t Account::blocked() const noexcept {
  if (!limits_) return 0;
  std::uint8_t reasons = 0;
  // Throttle as soon as the limit is reached, because the next request would exceed it.
  if (!fits(Quota::kOutstanding, 1)) reasons |= kPauseOutstanding;
  // Throttle only while output is queued, because sending it frees memory. Otherwise the guest
  // could never remove the nodes that dom0 assigned to it (G4).
  if (!fits(Quota::kMemory, 0) && memory_.queue > 0) reasons |= kPauseMemory;
  if (credits_ <= 0) reasons |= kPauseCredits;
  if (accounts_.journal_is_short() && journal_round_ == accounts_.round_ &&
      journal_used_ >= accounts_.journal_share() && !accounts_.wrote_little(*this)) {
    reasons |= kPauseJournal;
  }
  return reasons;
}

void Account::reconsider() {
  if (touched_ || (blocked() != 0) == paused_) return;
  touched_ = true;
  accounts_.touched_.push_back(shared_from_this());
}

/// The `outstanding` quota is enforced by throttling, so that counts as exceeding it. No warning is
/// logged.
void Account::count_pause() {
  if ((blocked() & kPauseOutstanding) == 0) return;
  Level& level = levels_[static_cast<std::size_t>(Quota::kOutstanding)];
  ++level.refused;
  level.refused_us = accounts_.clock_.wall_us();
}

void Account::refill(std::int64_t now_us) noexcept {
  const std::int64_t income = (now_us - credited_us_) / kCreditIncomeUs;
  credits_ = std::min(kCredits, credits_ + income);
  credited_us_ = credits_ == kCredits ? now_us : credited_us_ + income * kCreditIncomeUs;
}

void Account::note_debt() {
  if (std::exchange(indebted_, true)) return;
  accounts_.indebted_.push_back(shared_from_this());
}

std::uint32_t Account::credits_back() const noexcept {
  if (credits_ == kCredits) return 0;
  const std::int64_t back_us = credited_us_ + (kCredits - credits_) * kCreditIncomeUs;
  return static_cast<std::uint32_t>((back_us + 999) / 1000);  // round up
}

void Account::owe_until(std::uint32_t credits_back, std::int64_t now_us) {
  if (!limits_ || credits_back == 0) return;
  const std::int64_t now_ms = now_us / 1000;
  const auto distance =
      static_cast<std::int32_t>(credits_back - static_cast<std::uint32_t>(now_ms));
  const std::int64_t back_us = (now_ms + distance) * 1000;
  const std::int64_t missing = (back_us - now_us + kCreditIncomeUs - 1) / kCreditIncomeUs;
  if (missing <= 0 || missing > 2 * kCredits + 1) return;
  credits_ = std::max(kCredits - missing, -kCredits);
  credited_us_ = back_us - (kCredits - credits_) * kCreditIncomeUs;
  note_debt();
  reconsider();
}

void Account::lose_credit(std::int64_t now_us, Seq seq) {
  if (!limits_ || seq <= blamed_seq_) return;
  blamed_seq_ = seq;
  refill(now_us);
  credits_ = std::max(credits_ - 1, -kCredits);
  if (accounts_.observer_.wants(TraceSwitch::kWrl)) {
    accounts_.observer_.limited(
        owner_.domid,
        fmt::format(
            "charged for commit {}, which caused a conflict in another domain; credits left: {}",
            seq, credits_));
  }
  note_debt();
  if (credits_ == 0) {
    accounts_.say(*this, [&] {
      return fmt::format(
          "throttling domain {}: its writes caused too many transaction conflicts in other domains",
          owner_.domid);
    });
  }
  reconsider();
}

void Account::wrote(std::uint64_t bytes, std::uint64_t journal_bytes) {
  if (!limits_) return;
  const std::int64_t now = accounts_.clock_.monotonic_us();
  wrote_lately_.add(bytes, now);
  accounts_.wrote_lately_.add(bytes, now);
  accounts_.share_journal(journal_bytes);
  if (!accounts_.journal_is_short()) return;
  if (journal_round_ != accounts_.round_) {
    journal_round_ = accounts_.round_;
    journal_used_ = 0;
  }
  journal_used_ += bytes;
  if (accounts_.observer_.wants(TraceSwitch::kWrl)) {
    accounts_.observer_.limited(
        owner_.domid, fmt::format("has used {} of its {}-byte share of the nearly full journal",
                                  journal_used_, accounts_.journal_share()));
  }
  if (journal_used_ >= accounts_.journal_share() && !paused_) {
    accounts_.say(*this, [&] {
      return fmt::format(
          "throttling domain {} until journal space is freed: the journal is nearly full "
          "and the domain has exhausted its share",
          owner_.domid);
    });
  }
  reconsider();
}

// --- requests in flight ----------------------------------------------------------

RequestInFlight::RequestInFlight(std::shared_ptr<Account> account) : account_(std::move(account)) {
  account_->add(Quota::kOutstanding, 1);
  if (!account_->fits(Quota::kOutstanding, 1)) account_->reconsider();
}

RequestInFlight::~RequestInFlight() {
  account_->add(Quota::kOutstanding, -1);
  account_->reconsider();
}

}  // namespace vxs::daemon
