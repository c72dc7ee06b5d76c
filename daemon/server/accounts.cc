#include "daemon/server/accounts.hh"

#include <fmt/format.h>

#include <algorithm>

#include "daemon/server/domains.hh"

namespace vxs::daemon {
namespace {

using config::Quota;
using transactions::Owner;

/// The minimum interval between warnings about one domain (G6).
constexpr std::int64_t kLineUs = 10'000'000;

/// The maximum history backlog that guests may cause, equivalent to a few seconds of work.
constexpr std::uint64_t kMostHistoryWork = 64U << 20;
constexpr std::uint64_t kPieceOfWork = 64U << 10;
/// The largest record that a single request can produce (docs/internals/journal-format.md, "Frames").
constexpr std::uint64_t kSmallRecord = 2 * 4096 + 200;

/// Formats a mask of ThrottleReason bits as a comma-separated list.
std::string reason_text(std::uint8_t reasons) {
  std::string text;
  const auto add = [&](PauseReason reason, std::string_view name) {
    if ((reasons & reason) != 0) text.append(text.empty() ? "" : ", ").append(name);
  };
  add(kPauseOutstanding, "outstanding");
  add(kPauseMemory, "memory");
  add(kPauseCredits, "credits");
  add(kPauseJournal, "journal");
  return text;
}

}  // namespace

// --- opening and closing accounts ------------------------------------------------

std::shared_ptr<Account> Accounts::open(const Owner& owner, const config::QuotaSettings& limits) {
  auto& account = accounts_[owner];
  if (!account) account = std::make_shared<Account>(*this, owner);
  if (!account->limited()) ++open_count_;
  account->limits_ = limits;
  account->reconsider();
  return account;
}

void Accounts::close(const Owner& owner) {
  const auto found = accounts_.find(owner);
  if (found == accounts_.end() || !found->second->limited()) return;
  Account& account = *found->second;
  account.limits_.reset();
  account.paused_ = false;
  --open_count_;
  std::erase_if(touched_, [&](const auto& one) { return one.get() == &account; });
  std::erase_if(indebted_, [&](const auto& one) { return one.get() == &account; });
  account.touched_ = account.indebted_ = false;
  // The account survives if it still owns nodes. Reset its credits, because it is no longer
  // refilled and would otherwise be throttled indefinitely if it is reopened.
  account.credits_ = Account::kCredits;
  account.above_soft_ = false;
  if (account.level(Quota::kNodes).now != 0) return;
  if (last_ == &account) last_ = nullptr;
  accounts_.erase(found);
}

void Accounts::set_limits(const Owner& owner, const config::QuotaSettings& limits) {
  Account* account = find(owner);
  if (account == nullptr || !account->limited()) return;
  account->limits_ = limits;
  account->reconsider();
}

Account* Accounts::find(const Owner& owner) const {
  const auto found = accounts_.find(owner);
  return found == accounts_.end() ? nullptr : found->second.get();
}

Account* Accounts::open_of(DomId domid) const {
  for (auto at = accounts_.lower_bound({domid, 0});
       at != accounts_.end() && at->first.domid == domid; ++at) {
    if (at->second->limited()) return at->second.get();
  }
  return nullptr;
}

// --- usage accounting ------------------------------------------------------------

void Accounts::adjust(const Owner& owner, std::int64_t nodes, std::int64_t bytes) {
  if (last_ == nullptr || last_->owner() != owner) {
    auto& account = accounts_[owner];
    if (!account) account = std::make_shared<Account>(*this, owner);
    last_ = account.get();
  }
  last_->add_nodes(nodes, bytes);
  if (nodes < 0 && !last_->limited() && last_->level(Quota::kNodes).now == 0) {
    last_ = nullptr;
    accounts_.erase(owner);
  }
}

std::vector<std::string> Accounts::check(const store::Tree& tree) const {
  transactions::NodeUsage again;
  again.add_tree(tree);
  std::vector<std::string> findings;
  const auto compare = [&](const Owner& owner, std::int64_t nodes, std::int64_t bytes) {
    const auto share = again.of(owner);
    if (share.nodes == nodes && share.bytes == bytes) return;
    findings.push_back(fmt::format(
        "domain {}: node accounting mismatch: recorded {} ({} bytes), actual {} ({} bytes)",
        owner.domid, nodes, bytes, share.nodes, share.bytes));
  };
  for (const auto& [owner, account] : accounts_) {
    compare(owner, static_cast<std::int64_t>(account->level(Quota::kNodes).now),
            account->memory().nodes);
    const auto& memory = account->memory();
    const std::int64_t sum = memory.nodes + memory.transactions + memory.watches + memory.queue;
    if (sum != static_cast<std::int64_t>(account->level(Quota::kMemory).now)) {
      findings.push_back(
          fmt::format("domain {}: memory accounting mismatch: recorded {} bytes, but the "
                      "categories add up to {}",
                      owner.domid, account->level(Quota::kMemory).now, sum));
    }
  }
  for (const auto& [owner, share] : again.shares()) {
    if (!accounts_.contains(owner)) compare(owner, 0, 0);
  }
  return findings;
}

void Accounts::raise(const Account& account, Quota quota, std::uint64_t value) noexcept {
  if (domains_.permanent(account.owner().domid)) return;
  auto& highest = highest_[static_cast<std::size_t>(quota)];
  highest = std::max(highest, value);
}

void Accounts::reset_highest() {
  highest_ = {};
  for (const auto& [owner, account] : accounts_) {
    for (const auto& info : config::quota_infos()) {
      auto& level = account->levels_[static_cast<std::size_t>(info.quota)];
      level.highest = level.now;
      raise(*account, info.quota, level.now);
    }
  }
}

void Accounts::say(Account& account, const std::function<std::string()>& sentence) {
  const std::int64_t now = clock_.monotonic_us();
  if (account.said_us_ && now - *account.said_us_ < kLineUs) return;
  account.said_us_ = now;
  observer_.warn(sentence());
}

// --- throttling ------------------------------------------------------------------

void Accounts::apply_pauses(const std::function<void(DomId domid, bool paused)>& pause) {
  if (touched_.empty()) return;
  std::vector<std::shared_ptr<Account>> touched;
  touched.swap(touched_);
  for (const auto& account : touched) {
    account->touched_ = false;
    const bool rests = account->blocked() != 0;
    // Also resume a guest that was throttled only briefly between two calls, because the transport
    // has removed it from its queue.
    if (rests && account->paused_) continue;
    if (rests) account->count_pause();
    if (rests != account->paused_ && observer_.wants(logging::TraceSwitch::kWrl)) {
      observer_.limited(account->owner().domid,
                        rests ? "throttled: " + reason_text(account->blocked()) : "resumed");
    }
    account->paused_ = rests;
    pause(account->owner().domid, rests);
  }
}

void Accounts::advance(std::uint64_t journal_bytes) {
  const std::int64_t now = clock_.monotonic_us();
  std::erase_if(indebted_, [now](const std::shared_ptr<Account>& account) {
    account->refill(now);
    account->reconsider();
    account->indebted_ = account->credits() < Account::kCredits;
    return !account->indebted_;
  });
  share_journal(journal_bytes);
  if (!short_) return;
  // is_light_writer() changes over time, because the sums decay.
  for (const auto& [owner, account] : accounts_) account->reconsider();
}

std::optional<std::int64_t> Accounts::next_us() const noexcept {
  std::optional<std::int64_t> next;
  for (const auto& account : indebted_) {
    if (account->credits() > 0) continue;
    const std::int64_t due =
        account->credited_us_ + (1 - account->credits()) * Account::kCreditIncomeUs;
    next = std::min(next.value_or(due), due);
  }
  return next;
}

// --- journal space -----------------------------------------------------------------

void Accounts::share_journal(std::uint64_t journal_bytes) {
  if (journal_budget_ == 0) return;
  const bool was_short = short_;
  // The history backlog counts too, because a 2 KB record can cost a hundred times its size to
  // write to history.
  const std::uint64_t most = std::min(journal_budget_, kMostHistoryWork);
  const std::uint64_t used = std::max(journal_bytes, history_bytes_ * (journal_budget_ / most));
  short_ = used > ample();
  const bool freed = used < journal_bytes_;
  journal_bytes_ = used;
  if (short_ == was_short && !(short_ && freed)) return;
  ++round_;
  // Reserve an eighth of the budget for light writers.
  const std::uint64_t most_shared = for_guests() - journal_budget_ / 8;
  const std::uint64_t left = most_shared - std::min(most_shared, used);
  share_ = short_ ? left / std::max<std::size_t>(open_count_, 1) : 0;
  for (const auto& [owner, account] : accounts_) account->reconsider();
}

Accounts::Room Accounts::room_for(const Account& account, std::uint64_t bytes,
                                  std::uint64_t journal_bytes) {
  if (journal_budget_ == 0) return Room::kFits;
  share_journal(journal_bytes);
  // The journal always holds two segments, each a sixteenth of the budget.
  if (bytes > for_guests() - journal_budget_ / 8) return Room::kNever;
  if (journal_bytes + bytes > for_guests()) return Room::kLater;
  if (!short_ || wrote_little(account)) return Room::kFits;
  const std::uint64_t used = account.journal_round_ == round_ ? account.journal_used_ : 0;
  // Allow one small record per round, so that every guest makes progress even with a tiny share.
  const bool first = used == 0 && bytes <= kSmallRecord;
  return first || used + bytes <= share_ ? Room::kFits : Room::kLater;
}

bool Accounts::wrote_little(const Account& account) const {
  const std::int64_t now = clock_.monotonic_us();
  return account.wrote_lately_.at(now) * 2 * open_count_ <= wrote_lately_.at(now);
}

void Accounts::owe_history(Seq seq, std::uint64_t work) {
  if (!history_follows_) return;
  history_bytes_ += work;
  if (history_work_.empty() || history_work_.back().bytes >= kPieceOfWork) {
    history_work_.push_back({.last = seq, .bytes = work});
    return;
  }
  history_work_.back().last = seq;
  history_work_.back().bytes += work;
}

void Accounts::history_reached(Seq seq) {
  history_follows_ = true;
  while (!history_work_.empty() && history_work_.front().last <= seq) {
    history_bytes_ -= history_work_.front().bytes;
    history_work_.pop_front();
  }
}

}  // namespace vxs::daemon
