#include "daemon/server/quotas/accounts.hh"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <utility>

#include "store/base/byte_size.hh"

namespace vxs::daemon {

namespace {

using config::Quota;
using logging::TraceSwitch;
using transactions::Owner;

/// The minimum interval between warnings about one domain (G6).
constexpr std::int64_t kWarningIntervalUs = 10'000'000;

/// The maximum history backlog that guests may cause, equivalent to a few seconds of work.
constexpr std::uint64_t kMaxHistoryBacklog = 64U << 20;
constexpr std::uint64_t kBacklogEntryBytes = 64U << 10;
/// The largest record that a single request can produce (docs/internals/journal-format.md,
/// "Frames").
constexpr std::uint64_t kMaxSingleRequestRecordBytes = 2 * 4096 + 200;

/// Formats a mask of ThrottleReason bits as a comma-separated list.
std::string format_reasons(std::uint8_t reasons) {
  return fmt::format("{}", fmt::join(throttle_reason_names(reasons), ", "));
}

std::uint64_t add_signed(std::uint64_t value, std::int64_t delta) noexcept {
  return static_cast<std::uint64_t>(static_cast<std::int64_t>(value) + delta);
}

Quota to_quota(transactions::Resource resource) noexcept {
  switch (resource) {
    case transactions::Resource::kNodes:
      return Quota::kNodes;
    case transactions::Resource::kNodeSize:
      return Quota::kNodeSize;
    case transactions::Resource::kTransactionNodes:
      return Quota::kTransactionNodes;
    case transactions::Resource::kTransactionRequests:
      return Quota::kTransactionRequests;
    case transactions::Resource::kMemory:
      break;
  }
  return Quota::kMemory;
}

}  // namespace

// --- Account: usage --------------------------------------------------------------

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
  quota_hit_ = QuotaHit{.quota = quota, .limit = limit(quota)};
  count_exceeded(quota);
}

void Account::record_dropped_events() {
  count_exceeded(Quota::kMemory);
  if (limits_) accounts_.dropped_events_.insert(owner_);
}

void Account::count_exceeded(Quota quota) {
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

void Account::record_peak(transactions::Resource resource, std::uint64_t value) noexcept {
  record_peak(to_quota(resource), value);
}

void Account::record_exceeded(transactions::Resource resource, const transactions::Owner& owner) {
  Account* other = owner == owner_ ? this : accounts_.find(owner);
  if (other == nullptr) return;
  const Quota quota = to_quota(resource);
  quota_hit_ = QuotaHit{.quota = quota, .limit = other->limit(quota)};
  other->count_exceeded(quota);
}

// --- Account: throttling -------------------------------------------------------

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

// --- Accounts: opening and closing -----------------------------------------------

std::shared_ptr<Account> Accounts::open(const Owner& owner, const config::QuotaSettings& limits) {
  auto& account = accounts_[owner];
  if (!account) account = std::make_shared<Account>(*this, owner);
  if (!account->has_limits()) ++open_count_;
  account->limits_ = limits;
  account->update_throttling();
  return account;
}

void Accounts::close(const Owner& owner) {
  const auto found = accounts_.find(owner);
  if (found == accounts_.end() || !found->second->has_limits()) return;
  Account& account = *found->second;
  account.limits_.reset();
  account.throttled_ = false;
  --open_count_;
  std::erase_if(dirty_, [&](const auto& entry) { return entry.get() == &account; });
  std::erase_if(refilling_, [&](const auto& entry) { return entry.get() == &account; });
  dropped_events_.erase(owner);
  account.dirty_ = account.refilling_ = false;
  // The account survives if it still owns nodes. Reset its credits, because it is no longer
  // refilled and would otherwise be throttled indefinitely if it is reopened.
  account.credits_ = Account::kMaxCredits;
  account.above_soft_limit_ = false;
  if (account.usage(Quota::kNodes).used != 0) return;
  if (cached_account_ == &account) cached_account_ = nullptr;
  accounts_.erase(found);
}

void Accounts::set_limits(const Owner& owner, const config::QuotaSettings& limits) {
  Account* account = find(owner);
  if (account == nullptr || !account->has_limits()) return;
  account->limits_ = limits;
  account->update_throttling();
}

Account* Accounts::find(const Owner& owner) const {
  const auto found = accounts_.find(owner);
  return found == accounts_.end() ? nullptr : found->second.get();
}

Account* Accounts::find_open(DomId domid) const {
  for (auto it = accounts_.lower_bound({domid, 0});
       it != accounts_.end() && it->first.domid == domid; ++it) {
    if (it->second->has_limits()) return it->second.get();
  }
  return nullptr;
}

// --- Accounts: usage accounting --------------------------------------------------

void Accounts::adjust(const Owner& owner, std::int64_t nodes, std::int64_t bytes) {
  if (cached_account_ == nullptr || cached_account_->owner() != owner) {
    auto& account = accounts_[owner];
    if (!account) account = std::make_shared<Account>(*this, owner);
    cached_account_ = account.get();
  }
  cached_account_->add_nodes(nodes, bytes);
  if (nodes < 0 && !cached_account_->has_limits() &&
      cached_account_->usage(Quota::kNodes).used == 0) {
    cached_account_ = nullptr;
    accounts_.erase(owner);
  }
}

std::vector<std::string> Accounts::check(const store::Tree& tree) const {
  transactions::NodeUsage recounted;
  recounted.add_tree(tree);
  std::vector<std::string> findings;
  const auto compare = [&](const Owner& owner, std::int64_t nodes, std::int64_t bytes) {
    const auto actual = recounted.totals_for(owner);
    if (actual.nodes == nodes && actual.bytes == bytes) return;
    findings.push_back(fmt::format(
        "domain {}: node accounting mismatch: recorded {} ({} bytes), actual {} ({} bytes)",
        owner.domid, nodes, bytes, actual.nodes, actual.bytes));
  };
  for (const auto& [owner, account] : accounts_) {
    compare(owner, static_cast<std::int64_t>(account->usage(Quota::kNodes).used),
            account->memory().nodes);
    const auto& memory = account->memory();
    const std::int64_t sum = memory.nodes + memory.transactions + memory.watches + memory.queue;
    if (sum != static_cast<std::int64_t>(account->usage(Quota::kMemory).used)) {
      findings.push_back(
          fmt::format("domain {}: memory accounting mismatch: recorded {} bytes, but the "
                      "categories add up to {}",
                      owner.domid, account->usage(Quota::kMemory).used, sum));
    }
  }
  for (const auto& [owner, actual] : recounted.by_owner()) {
    if (!accounts_.contains(owner)) compare(owner, 0, 0);
  }
  return findings;
}

void Accounts::update_peak(const Account& account, Quota quota, std::uint64_t value) noexcept {
  if (domains_.is_permanent(account.owner().domid)) return;
  auto& current_peak = peaks_[static_cast<std::size_t>(quota)];
  current_peak = std::max(current_peak, value);
}

void Accounts::reset_peaks() {
  peaks_ = {};
  for (const auto& [owner, account] : accounts_) {
    for (const auto& info : config::quota_infos()) {
      auto& entry = account->usage_[static_cast<std::size_t>(info.quota)];
      entry.peak = entry.used;
      update_peak(*account, info.quota, entry.used);
    }
  }
}

void Accounts::log_warning(Account& account, const std::function<std::string()>& make_message) {
  const std::int64_t now = clock_.monotonic_us();
  if (account.last_warning_us_ && now - *account.last_warning_us_ < kWarningIntervalUs) return;
  account.last_warning_us_ = now;
  observer_.warn(make_message());
}

// --- Accounts: throttling --------------------------------------------------------

void Accounts::apply_throttling(
    const std::function<void(DomId domid, bool throttled)>& set_throttled) {
  if (dirty_.empty()) return;
  std::vector<std::shared_ptr<Account>> dirty;
  dirty.swap(dirty_);
  for (const auto& account : dirty) {
    account->dirty_ = false;
    const bool throttle = account->throttle_reasons() != 0;
    // Also resume a guest that was throttled only briefly between two calls, because the transport
    // has removed it from its queue.
    if (throttle && account->throttled_) continue;
    if (throttle) account->record_throttling();
    if (throttle != account->throttled_ && observer_.wants(TraceSwitch::kWrl)) {
      observer_.rate_limited(
          account->owner().domid,
          throttle ? "throttled: " + format_reasons(account->throttle_reasons()) : "resumed");
    }
    account->throttled_ = throttle;
    set_throttled(account->owner().domid, throttle);
  }
}

void Accounts::advance(std::uint64_t journal_bytes) {
  const std::int64_t now = clock_.monotonic_us();
  std::erase_if(refilling_, [now](const std::shared_ptr<Account>& account) {
    account->refill(now);
    account->update_throttling();
    account->refilling_ = account->credits() < Account::kMaxCredits;
    return !account->refilling_;
  });
  update_journal_shares(journal_bytes);
  if (!space_low_) return;
  // Recheck every account: the sums of recent writes decay over time, so a throttled guest may have
  // become a light writer.
  for (const auto& [owner, account] : accounts_) account->update_throttling();
}

std::optional<std::int64_t> Accounts::next_deadline_us() const noexcept {
  std::optional<std::int64_t> next;
  for (const auto& account : refilling_) {
    if (account->credits() > 0) continue;
    const std::int64_t due =
        account->last_refill_us_ + (1 - account->credits()) * Account::kCreditIntervalUs;
    next = std::min(next.value_or(due), due);
  }
  return next;
}

// --- Accounts: journal space -------------------------------------------------------

void Accounts::update_journal_shares(std::uint64_t journal_bytes) {
  if (journal_budget_ == 0) return;
  const bool was_low = space_low_;
  // The history backlog counts too, because a 2 KB record can cost a hundred times its size to
  // write to history.
  const std::uint64_t max_backlog = std::min(journal_budget_, kMaxHistoryBacklog);
  const std::uint64_t used =
      std::max(journal_bytes, history_bytes_ * (journal_budget_ / max_backlog));
  space_low_ = used > rationing_threshold();
  const bool freed = used < journal_bytes_;
  journal_bytes_ = used;
  if (space_low_ == was_low && !(space_low_ && freed)) return;
  ++round_;
  // Reserve an eighth of the budget for light writers.
  const std::uint64_t shared_limit = guest_budget() - journal_budget_ / 8;
  const std::uint64_t remaining = shared_limit - std::min(shared_limit, used);
  share_ = space_low_ ? remaining / std::max<std::size_t>(open_count_, 1) : 0;
  for (const auto& [owner, account] : accounts_) account->update_throttling();
}

Accounts::Space Accounts::check_space(const Account& account, std::uint64_t bytes,
                                      std::uint64_t journal_bytes) {
  if (journal_budget_ == 0) return Space::kFits;
  update_journal_shares(journal_bytes);
  // The journal always holds two segments, each a sixteenth of the budget.
  if (bytes > guest_budget() - journal_budget_ / 8) return Space::kNever;
  if (journal_bytes + bytes > guest_budget()) return Space::kLater;
  if (!space_low_ || is_light_writer(account)) return Space::kFits;
  const std::uint64_t used = account.journal_round_ == round_ ? account.journal_used_ : 0;
  // Allow one small record per round, so that every guest makes progress even with a tiny share.
  const bool is_first_small_record = used == 0 && bytes <= kMaxSingleRequestRecordBytes;
  return is_first_small_record || used + bytes <= share_ ? Space::kFits : Space::kLater;
}

bool Accounts::has_spare_space(const Account* account, std::uint64_t bytes,
                               std::uint64_t journal_bytes) {
  if (account != nullptr) return check_space(*account, bytes, journal_bytes) == Space::kFits;
  // This exceeds guest_budget(), so that guests cannot suppress the records of the toolstack.
  return journal_budget_ == 0 || journal_bytes + bytes <= journal_budget_ - journal_budget_ / 8;
}

bool Accounts::is_light_writer(const Account& account) const {
  const std::int64_t now = clock_.monotonic_us();
  return account.recent_writes_.at(now) * 2 * open_count_ <= recent_writes_.at(now);
}

void Accounts::add_history_backlog(Seq seq, std::uint64_t work) {
  if (!tracking_history_) return;
  history_bytes_ += work;
  if (history_backlog_.empty() || history_backlog_.back().bytes >= kBacklogEntryBytes) {
    history_backlog_.push_back({.last_seq = seq, .bytes = work});
    return;
  }
  history_backlog_.back().last_seq = seq;
  history_backlog_.back().bytes += work;
}

void Accounts::trim_history_backlog(Seq seq) {
  tracking_history_ = true;
  while (!history_backlog_.empty() && history_backlog_.front().last_seq <= seq) {
    history_bytes_ -= history_backlog_.front().bytes;
    history_backlog_.pop_front();
  }
}

std::vector<std::string> throttle_reason_names(std::uint8_t reasons) {
  std::vector<std::string> names;
  const auto add = [&](ThrottleReason reason, std::string_view name) {
    if ((reasons & reason) != 0) names.emplace_back(name);
  };
  add(kThrottleOutstanding, "outstanding");
  add(kThrottleMemory, "memory");
  add(kThrottleCredits, "credits");
  add(kThrottleJournal, "journal");
  return names;
}

}  // namespace vxs::daemon
