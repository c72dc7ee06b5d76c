#include "store/history/guest_share.hh"

#include <algorithm>

namespace vxs::store {

void GuestShare::earn(Budget& budget, std::int64_t time_us) const noexcept {
  if (budget.time_us == 0) budget.time_us = time_us;
  // A backward clock step adds nothing, and a forward step adds at most one day's allowance.
  const std::int64_t passed = std::clamp<std::int64_t>(time_us - budget.time_us, 0, kDayUs);
  budget.time_us = time_us;
  budget.left = std::min(at_once_, budget.left + static_cast<double>(passed) / kDayUs * a_day_);
}

bool GuestShare::is_beyond(DomId domid, Incarnation incarnation, std::int64_t time_us) {
  if (at_once_ == 0 || std::ranges::find(without_, domid) != without_.end()) return false;
  const Budget fresh{.incarnation = incarnation, .left = at_once_, .time_us = time_us};
  Budget& budget = budgets_.try_emplace(domid, fresh).first->second;
  if (budget.incarnation != incarnation) budget = fresh;
  earn(budget, time_us);
  if (budget.left <= 0) {
    budget.beyond = true;
    if (!std::exchange(budget.told, true)) news_.push_back(domid);
  } else if (budget.left >= kFreeAgain * at_once_) {
    budget.beyond = false;
  }
  return budget.beyond;
}

void GuestShare::charge(DomId domid, double bytes) noexcept {
  const auto at = budgets_.find(domid);
  if (at != budgets_.end()) at->second.left -= bytes;
}

std::int64_t GuestShare::time_for(double bytes, std::size_t guests) const noexcept {
  const double earned_a_day = a_day_ * static_cast<double>(guests);
  if (bytes >= earned_a_day) return kDayUs;
  return static_cast<std::int64_t>(bytes / earned_a_day * kDayUs);
}

void GuestShare::follow(const StateRecord& record) {
  if (at_once_ == 0) return;
  if (const auto* gone = std::get_if<DomainGone>(&record.change)) {
    return end_life(gone->domid, record.time_us);
  }
  const auto* known = std::get_if<DomainKnown>(&record.change);
  if (known == nullptr) return;
  const auto now = budgets_.find(known->domid);
  if (now != budgets_.end() && now->second.incarnation == known->incarnation) {
    Budget& budget = now->second;
    if (budget.handle == known->handle) return;
    // xenopsd changes the handle before it destroys a domain, and after a migration. The debt stays
    // with the old handle too, and the debt of the new handle applies, so that a reboot or a local
    // migration does not reset the quota.
    earn(budget, record.time_us);
    if (budget.handle != Handle{}) ended_.insert_or_assign(budget.handle, budget);
    if (const auto before = ended_.extract(known->handle)) {
      earn(before.mapped(), record.time_us);
      if (before.mapped().left < budget.left) budget = before.mapped();
    }
    budget.incarnation = known->incarnation;
    budget.handle = known->handle;
    return;
  }
  end_life(known->domid, record.time_us);
  Budget budget{.left = at_once_, .time_us = record.time_us};
  if (const auto before = ended_.extract(known->handle)) budget = before.mapped();
  budget.incarnation = known->incarnation;
  budget.handle = known->handle;
  budgets_.insert_or_assign(known->domid, budget);
}

void GuestShare::end_life(DomId domid, std::int64_t time_us) {
  const auto at = budgets_.find(domid);
  if (at == budgets_.end()) return;
  if (at->second.handle != Handle{}) ended_.insert_or_assign(at->second.handle, at->second);
  budgets_.erase(at);
  for (auto ended = ended_.begin(); ended != ended_.end();) {
    earn(ended->second, time_us);
    ended = ended->second.left >= at_once_ ? ended_.erase(ended) : std::next(ended);
  }
}

std::vector<GuestShare::Guest> GuestShare::beyond() const {
  std::vector<Guest> guests;
  for (const auto& [domid, budget] : budgets_) {
    if (!budget.beyond) continue;
    guests.push_back(
        {domid, budget.incarnation, static_cast<std::uint64_t>(at_once_), budget.handle});
  }
  std::ranges::sort(guests, {}, &Guest::domid);
  return guests;
}

bool GuestShare::is_beyond(DomId domid) const noexcept {
  const auto at = budgets_.find(domid);
  return at != budgets_.end() && at->second.beyond;
}

void GuestShare::restore(const Guest& guest) {
  if (at_once_ == 0) return;
  const double left = std::max(0.0, at_once_ - static_cast<double>(guest.at_once));
  const bool beyond = left < kFreeAgain * at_once_;
  budgets_[guest.domid] = {.incarnation = guest.incarnation,
                           .left = left,
                           .beyond = beyond,
                           .told = beyond,
                           .handle = guest.handle};
}

}  // namespace vxs::store
