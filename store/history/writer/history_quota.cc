#include "store/history/writer/history_quota.hh"

#include <algorithm>
#include <cmath>

#include "store/history/writer/device_changes.hh"
#include "store/xen/paths.hh"

namespace vxs::store {
namespace {

/// The bytes that a driver domain may pass on to a guest for each record in which the guest, or the
/// toolstack, changes one of the guest's frontends. A backend's commit takes 1 to 3 KB.
constexpr double kAllowancePerGuestRecord = 32 << 10U;
constexpr double kAllowancePerToolstackRecord = 128 << 10U;
/// Each record uses this much of the allowance in addition to its commit, which it may not get.
constexpr double kAllowanceUsedPerRecord = 1 << 10U;
/// The names and values of one record may exceed the balance by this much.
constexpr double kMaxExcessBytes = 64 << 10U;

}  // namespace

void HistoryQuota::refill(Budget& budget, std::int64_t time_us) const noexcept {
  if (budget.time_us == 0) budget.time_us = time_us;
  // A backward clock step adds nothing, and a forward step adds at most one day's allowance.
  const std::int64_t elapsed_us = std::clamp<std::int64_t>(time_us - budget.time_us, 0, kDayUs);
  budget.time_us = time_us;
  const double bytes = static_cast<double>(elapsed_us) / kDayUs * bytes_per_day_;
  budget.balance = std::min(burst_bytes_, budget.balance + bytes);
  budget.reserve_used = std::max(0.0, budget.reserve_used - bytes / kReserveDivisor);
}

bool HistoryQuota::is_guest(DomId domid) const noexcept {
  return std::ranges::find(exempt_domains_, domid) == exempt_domains_.end();
}

bool HistoryQuota::is_exempt(DomId domid) const noexcept {
  return burst_bytes_ == 0 || !is_guest(domid);
}

bool HistoryQuota::is_over_quota(DomId domid, Incarnation incarnation, std::int64_t time_us) {
  if (is_exempt(domid)) return false;
  const Budget initial{.incarnation = incarnation, .balance = burst_bytes_, .time_us = time_us};
  Budget& budget = budgets_.try_emplace(domid, initial).first->second;
  if (budget.incarnation != incarnation) budget = initial;
  refill(budget, time_us);
  if (budget.balance <= 0) {
    budget.over_quota = true;
    if (!std::exchange(budget.reported, true)) newly_over_quota_.push_back(domid);
  } else if (budget.balance >= kRecoveryFraction * burst_bytes_) {
    budget.over_quota = false;
    budget.overdraft_used = 0;
  }
  return budget.over_quota;
}

void HistoryQuota::charge(DomId domid, double bytes) noexcept {
  const auto it = budgets_.find(domid);
  if (it != budgets_.end()) it->second.balance -= bytes;
}

Payer HistoryQuota::author_as_payer(const Origin& origin, std::span<const Change> changes,
                                    std::int64_t time_us) {
  Payer payer{origin.domid, origin.domid, is_over_quota(origin.domid, origin.incarnation, time_us)};
  if (payer.is_over_quota || is_exempt(origin.domid)) return payer;
  std::size_t bytes = 0;
  for (const Change& change : changes) {
    bytes += change.path.size() - (change.path.rfind('/') + 1) + change.value.size();
  }
  double& balance = budgets_.at(origin.domid).balance;
  if (static_cast<double>(bytes) > balance + kMaxExcessBytes) {
    balance = 0;
    payer.is_over_quota = is_over_quota(origin.domid, origin.incarnation, time_us);
  }
  return payer;
}

Payer HistoryQuota::find_payer(const Origin& origin, std::span<const Change> changes,
                               std::int64_t time_us, const HasValue& has_value) {
  if (const auto guest = find_backend_payer(origin.domid, changes, has_value)) {
    return {*guest, origin.domid, is_over_quota(*guest, budgets_.at(*guest).incarnation, time_us)};
  }
  const Payer payer = author_as_payer(origin, changes, time_us);
  grant_backend_allowance(origin.domid, changes);
  return payer;
}

std::optional<DomId> HistoryQuota::find_backend_payer(DomId author, std::span<const Change> changes,
                                                      const HasValue& has_value) {
  const auto backend = backend_changes(changes);
  if (!backend || backend->guest == author || is_exempt(backend->guest)) return std::nullopt;
  const auto it = budgets_.find(backend->guest);
  if (it == budgets_.end()) return std::nullopt;
  const auto can_provoke = [&](const Change& change) {
    if (change.kind == ChangeKind::kSetPerms) return !is_exempt(author);
    if (change.implicit || is_backend_response(change.path)) return true;
    // A backend publishes its properties again whenever the frontend reconnects.
    if (change.kind == ChangeKind::kWrite) return has_value(change.path, change.value);
    return !is_exempt(author);  // A driver domain must not pay for the guest's reboots.
  };
  if (!std::ranges::all_of(changes, can_provoke)) return std::nullopt;
  if (is_exempt(author)) {
    // A guest cannot make the toolstack attach or detach a device repeatedly.
    return backend->affects_directory ? std::nullopt : std::optional(backend->guest);
  }
  // Check the link only once, because the guest could remove it to make the driver domain pay.
  if (!it->second.backend_usage.contains(author) &&
      !is_attached_backend(changes.back().path, has_value)) {
    return std::nullopt;
  }
  double& usage = it->second.backend_usage[author];
  if (usage >= it->second.backend_allowance || !are_short(changes)) return std::nullopt;
  usage += kAllowanceUsedPerRecord;
  return backend->guest;
}

void HistoryQuota::grant_backend_allowance(DomId author, std::span<const Change> changes) {
  for (const Change& change : changes) {
    const auto guest = xen::frontend_owner(change.path);
    if (!guest || (*guest != author && !is_exempt(author))) continue;
    if (const auto it = budgets_.find(*guest); it != budgets_.end()) {
      it->second.backend_allowance +=
          *guest == author ? kAllowancePerGuestRecord : kAllowancePerToolstackRecord;
    }
    return;
  }
}

void HistoryQuota::charge(const Payer& payer, double bytes) noexcept {
  const auto it = budgets_.find(payer.domid);
  if (it == budgets_.end()) return;
  Budget& budget = it->second;
  if (payer.is_over_quota) {
    if (!has_reserve(payer.domid)) budget.overdraft_used += bytes;
    budget.reserve_used += bytes;
  } else {
    budget.balance -= bytes;
  }
  const auto usage = budget.backend_usage.find(payer.author);
  if (usage != budget.backend_usage.end()) usage->second += bytes;
}

bool HistoryQuota::has_reserve(DomId domid) const noexcept {
  const auto it = budgets_.find(domid);
  return it != budgets_.end() &&
         it->second.reserve_used < std::max(burst_bytes_ / kReserveDivisor, kMinReserveBytes);
}

bool HistoryQuota::has_overdraft(DomId domid) const noexcept {
  const auto it = budgets_.find(domid);
  return it != budgets_.end() && it->second.overdraft_used < kMinReserveBytes;
}

std::int64_t HistoryQuota::refill_time_us(double bytes, std::size_t guests) const noexcept {
  const double total_per_day =
      bytes_per_day_ * static_cast<double>(std::max<std::size_t>(guests, 1));
  if (bytes >= total_per_day) return kDayUs;
  return static_cast<std::int64_t>(bytes / total_per_day * kDayUs);
}

void HistoryQuota::track_lifecycle(const StateRecord& record) {
  if (burst_bytes_ == 0) return;
  if (const auto* destroyed = std::get_if<DomainRemoved>(&record.change)) {
    return retire_domain(destroyed->domid, record.time_us);
  }
  const auto* discovered = std::get_if<DomainDiscovered>(&record.change);
  if (discovered == nullptr || is_exempt(discovered->domid)) return;
  const auto current = budgets_.find(discovered->domid);
  if (current != budgets_.end() && current->second.incarnation == discovered->incarnation) {
    Budget& budget = current->second;
    if (budget.handle == discovered->handle) return;
    // xenopsd changes a domain's handle (UUID) before it destroys the domain, and after a
    // migration. Save the balance under the old handle, and adopt any lower balance saved under the
    // new one, so that a reboot or a local migration does not reset the quota.
    refill(budget, record.time_us);
    if (budget.handle != Handle{}) retired_.insert_or_assign(budget.handle, budget);
    if (const auto retired = retired_.extract(discovered->handle)) {
      refill(retired.mapped(), record.time_us);
      if (retired.mapped().balance < budget.balance) budget = retired.mapped();
    }
    budget.incarnation = discovered->incarnation;
    budget.handle = discovered->handle;
    return;
  }
  retire_domain(discovered->domid, record.time_us);
  Budget budget{.balance = burst_bytes_, .time_us = record.time_us};
  if (const auto retired = retired_.extract(discovered->handle)) budget = retired.mapped();
  budget.incarnation = discovered->incarnation;
  budget.handle = discovered->handle;
  budgets_.insert_or_assign(discovered->domid, budget);
}

void HistoryQuota::retire_all(std::int64_t time_us) {
  while (!budgets_.empty()) retire_domain(budgets_.begin()->first, time_us);
}

void HistoryQuota::retire_domain(DomId domid, std::int64_t time_us) {
  const auto it = budgets_.find(domid);
  if (it == budgets_.end()) return;
  it->second.backend_allowance = 0;
  it->second.overdraft_used = 0;
  it->second.backend_usage.clear();
  if (it->second.handle != Handle{}) retired_.insert_or_assign(it->second.handle, it->second);
  budgets_.erase(it);
  for (auto entry = retired_.begin(); entry != retired_.end();) {
    refill(entry->second, time_us);
    entry = entry->second.balance >= burst_bytes_ ? retired_.erase(entry) : std::next(entry);
  }
}

std::vector<HistoryQuota::Guest> HistoryQuota::over_quota_guests() const {
  std::vector<Guest> guests;
  for (const auto& [domid, budget] : budgets_) {
    if (!budget.over_quota) continue;
    guests.push_back(
        {domid, budget.incarnation, static_cast<std::uint64_t>(burst_bytes_), budget.handle});
  }
  std::ranges::sort(guests, {}, &Guest::domid);
  return guests;
}

std::vector<HistoryQuota::Guest> HistoryQuota::guests_to_save() const {
  constexpr double kSteps = 8;
  std::vector<Guest> guests = over_quota_guests();
  for (const auto& [domid, budget] : budgets_) {
    // Stay within the usage at which restore() would put the guest over quota.
    const double used = std::min(1 - budget.balance / burst_bytes_, 1 - kRecoveryFraction);
    const auto bytes =
        static_cast<std::uint64_t>(std::floor(used * kSteps) / kSteps * burst_bytes_);
    if (!budget.over_quota && bytes != 0) {
      guests.push_back({domid, budget.incarnation, bytes, budget.handle});
    }
  }
  std::ranges::sort(guests, {}, &Guest::domid);
  return guests;
}

bool HistoryQuota::is_over_quota(DomId domid) const noexcept {
  const auto it = budgets_.find(domid);
  return it != budgets_.end() && it->second.over_quota;
}

void HistoryQuota::restore(const Guest& guest) {
  if (is_exempt(guest.domid)) return;  // Version 0.3.0 also saved the usage of dom0.
  const double balance = std::max(0.0, burst_bytes_ - static_cast<double>(guest.burst_bytes));
  const bool over_quota = balance < kRecoveryFraction * burst_bytes_;
  budgets_[guest.domid] = {.incarnation = guest.incarnation,
                           .balance = balance,
                           .over_quota = over_quota,
                           .reported = over_quota,
                           .handle = guest.handle};
}

}  // namespace vxs::store
