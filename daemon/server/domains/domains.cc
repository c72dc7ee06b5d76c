#include "daemon/server/domains/domains.hh"

#include <algorithm>
#include <cassert>

namespace vxs::daemon {

void Domains::restore(store::SystemState state) {
  state_ = std::move(state);
  targets_.clear();
  for (const auto& [domid, domain] : state_.domains) {
    if (domain.target != kDomIdInvalid) targets_.emplace(domain.target, domid);
  }
}

void Domains::apply(const store::StateChange& change) {
  std::optional<DomId> stub;
  if (const auto* discovered = std::get_if<store::DomainDiscovered>(&change))
    stub = discovered->domid;
  if (const auto* removed = std::get_if<store::DomainRemoved>(&change)) stub = removed->domid;
  if (const auto* target = std::get_if<store::DomainTarget>(&change)) stub = target->domid;
  if (const Domain* domain = stub ? find(*stub) : nullptr) targets_.erase({domain->target, *stub});
  [[maybe_unused]] const bool applied = state_.apply(change);
  assert(applied);
  const Domain* domain = stub ? find(*stub) : nullptr;
  if (domain != nullptr && domain->target != kDomIdInvalid) targets_.emplace(domain->target, *stub);
}

const Domain* Domains::find(DomId domid) const noexcept {
  const auto found = state_.domains.find(domid);
  return found == state_.domains.end() ? nullptr : &found->second;
}

std::vector<DomId> Domains::ids() const {
  std::vector<DomId> ids;
  ids.reserve(state_.domains.size());
  for (const auto& [domid, domain] : state_.domains) ids.push_back(domid);
  return ids;
}

std::vector<DomId> Domains::stub_domains_for(DomId domid) const {
  std::vector<DomId> stubs;
  for (auto it = targets_.lower_bound({domid, 0}); it != targets_.end() && it->first == domid;
       ++it) {
    stubs.push_back(it->second);
  }
  return stubs;
}

const store::SystemState::ConnectionState& Domains::session(ConnectionId id) const noexcept {
  const auto found = state_.connections.find(id);
  return found == state_.connections.end() ? no_session_ : found->second;
}

std::vector<const store::Watch*> Domains::watches_in_order(ConnectionId id) const {
  std::vector<const store::Watch*> watches;
  for (const auto& watch : session(id).watches) watches.push_back(watch);
  std::sort(watches.begin(), watches.end(),
            [](const auto* a, const auto* b) { return a->number < b->number; });
  return watches;
}

std::optional<ConnectionId> Domains::session_ended_by(
    const store::StateChange& change) const noexcept {
  if (const auto* reset = std::get_if<store::ConnectionReset>(&change)) return reset->connection;
  const Domain* removed_domain = nullptr;
  if (const auto* removed = std::get_if<store::DomainRemoved>(&change))
    removed_domain = find(removed->domid);
  if (const auto* discovered = std::get_if<store::DomainDiscovered>(&change)) {
    removed_domain = find(discovered->domid);
    if (removed_domain != nullptr && removed_domain->incarnation == discovered->incarnation)
      removed_domain = nullptr;
  }
  if (removed_domain == nullptr || !removed_domain->introduced) return std::nullopt;
  return removed_domain->connection;
}

config::QuotaSettings Domains::with_overrides(
    const std::map<std::string, std::uint32_t>& quotas) const {
  config::QuotaSettings settings = configured_quotas_;
  for (const auto& [name, value] : quotas) {
    if (const auto quota = config::quota_from_name(name)) settings[*quota] = value;
  }
  return settings;
}

}  // namespace vxs::daemon
