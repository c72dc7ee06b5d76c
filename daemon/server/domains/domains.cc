#include "daemon/server/domains/domains.hh"

#include <algorithm>
#include <cassert>
#include <concepts>
#include <variant>

namespace vxs::daemon {

void Domains::restore(store::SystemState state) {
  state_ = std::move(state);
  targets_.clear();
  summaries_.clear();
  for (const auto& [domid, domain] : state_.domains) {
    summarise(domid);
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
  std::visit(
      [this](const auto& typed) {
        if constexpr (requires { requires std::same_as<decltype(typed.domid), DomId>; })
          summarise(typed.domid);
      },
      change);
}

void Domains::summarise(DomId domid) {
  auto entry = std::ranges::lower_bound(summaries_, domid, {}, &Summary::domid);
  const bool is_listed = entry != summaries_.end() && entry->domid == domid;
  const Domain* const domain = find(domid);
  if (domain == nullptr) {
    if (is_listed) summaries_.erase(entry);
    return;
  }
  if (!is_listed) entry = summaries_.emplace(entry);
  *entry = {.domid = domid,
            .introduced = domain->introduced,
            .shutdown_seen = domain->shutdown_seen,
            .has_unique_id = domain->unique_id != 0,
            .handle = domain->handle};
}

const Domain* Domains::find(DomId domid) const noexcept {
  const auto found = state_.domains.find(domid);
  return found == state_.domains.end() ? nullptr : &found->second;
}

std::vector<DomId> Domains::ids() const {
  std::vector<DomId> ids(summaries_.size());
  std::ranges::transform(summaries_, ids.begin(), &Summary::domid);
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

config::QuotaSettings Domains::with_overrides(config::QuotaSettings settings,
                                              const std::map<std::string, std::uint32_t>& quotas) {
  for (const auto& [name, value] : quotas) {
    if (const auto quota = config::quota_from_name(name)) settings[*quota] = value;
  }
  return settings;
}

}  // namespace vxs::daemon
