#include "store/state/system_state.hh"

#include <utility>

#include "store/base/hash_combine.hh"

namespace vxs::store {
namespace {

/// A visitor that applies one change. Each overload either applies the whole change or returns
/// false without modifying the state.
class ChangeApplier {
 public:
  explicit ChangeApplier(SystemState& state) noexcept : state_(state) {}

  bool operator()(const WatchAdded& change) {
    auto& connection = state_.connections[change.connection];
    const bool is_new = connection.watches.add({.connection = change.connection,
                                                .path = change.path,
                                                .token = change.token,
                                                .depth = change.depth,
                                                .relative = change.relative,
                                                .number = connection.next_watch});
    if (is_new) ++connection.next_watch;
    return is_new;
  }

  bool operator()(const WatchRemoved& change) {
    const auto connection = state_.connections.find(change.connection);
    if (connection == state_.connections.end()) return false;
    auto& session = connection->second;
    if (!session.watches.remove(change.path, change.token)) return false;
    if (session.watches.empty() && !session.ring_disabled) state_.connections.erase(connection);
    return true;
  }

  bool operator()(const ConnectionReset& change) {
    if (!change.ring_disabled) {
      state_.connections.erase(change.connection);
      return true;
    }
    auto& connection = state_.connections[change.connection];
    connection = {};
    connection.ring_disabled = true;
    connection.until_enabled = change.until_enabled;
    return true;
  }

  bool operator()(const DomainDiscovered& change) {
    const auto [found, is_new] = state_.domains.try_emplace(change.domid);
    auto& domain = found->second;
    if (!is_new && domain.incarnation != change.incarnation) {
      // This is a new instance of the domain. The previous instance's DomainRemoved record may be
      // missing if the journal could not accept it.
      if (domain.introduced) state_.connections.erase(domain.connection);
      domain = {};
    }
    domain.incarnation = change.incarnation;
    domain.handle = change.handle;
    domain.unique_id = change.unique_id;
    return true;
  }

  bool operator()(const DomainIntroduced& change) {
    auto* domain = find(change.domid);
    if (domain == nullptr || domain->incarnation != change.incarnation) return false;
    if (domain->introduced && domain->connection != change.connection) return false;
    domain->introduced = true;
    domain->connection = change.connection;
    domain->gfn = change.gfn;
    domain->remote_port = change.remote_port;
    return true;
  }

  bool operator()(const DomainRemoved& change) {
    const auto found = state_.domains.find(change.domid);
    if (found == state_.domains.end()) return false;
    if (found->second.introduced) state_.connections.erase(found->second.connection);
    state_.domains.erase(found);
    return true;
  }

  bool operator()(const DomainShutdown& change) {
    auto* domain = find(change.domid);
    if (domain == nullptr) return false;
    domain->shutdown_seen = change.seen;
    return true;
  }

  bool operator()(const DomainTarget& change) {
    auto* domain = find(change.domid);
    if (domain == nullptr) return false;
    domain->target = change.target;
    return true;
  }

  bool operator()(const DomainFeatures& change) {
    auto* domain = find(change.domid);
    if (domain == nullptr) return false;
    domain->features = change.features;
    return true;
  }

  bool operator()(const QuotaSet& change) {
    auto* quotas = &state_.global_quotas;
    if (change.domid) {
      auto* domain = find(*change.domid);
      if (domain == nullptr) return false;
      quotas = &domain->quotas;
    }
    if (change.configured) {
      quotas->erase(std::string(change.name));
    } else {
      quotas->insert_or_assign(std::string(change.name), change.value);
    }
    return true;
  }

  bool operator()(const RequestRefused&) const { return true; }

 private:
  [[nodiscard]] SystemState::DomainState* find(DomId domid) {
    const auto found = state_.domains.find(domid);
    return found == state_.domains.end() ? nullptr : &found->second;
  }

  SystemState& state_;
};

std::uint64_t mix_optional(std::uint64_t h, const std::optional<std::uint32_t>& value) noexcept {
  return hash_combine(hash_combine(h, value.has_value() ? 1 : 0), value.value_or(0));
}

std::uint64_t mix_quotas(std::uint64_t h,
                         const std::map<std::string, std::uint32_t>& quotas) noexcept {
  h = hash_combine(h, quotas.size());
  for (const auto& [name, value] : quotas) h = hash_combine(hash_text(h, name), value);
  return h;
}

std::uint64_t mix_domain(std::uint64_t h, const SystemState::DomainState& domain) noexcept {
  h = hash_combine(h, domain.incarnation);
  for (const std::uint8_t byte : domain.handle) h = hash_combine(h, byte);
  h = hash_combine(h, domain.unique_id);
  h = hash_combine(h, domain.introduced ? 1 : 0);
  h = hash_combine(h, domain.connection);
  h = hash_combine(h, domain.gfn);
  h = hash_combine(h, domain.remote_port);
  h = hash_combine(h, domain.shutdown_seen ? 1 : 0);
  h = hash_combine(h, domain.target);
  h = mix_optional(h, domain.features);
  return mix_quotas(h, domain.quotas);
}

}  // namespace

bool SystemState::apply(const StateChange& change) {
  return std::visit(ChangeApplier(*this), change);
}

bool SystemState::is_dead(const protocol::PermEntry& entry) const noexcept {
  if (!entry.can_die()) return false;
  const auto domain = domains.find(entry.domid);
  return domain == domains.end() || domain->second.incarnation != entry.incarnation;
}

// Each map is hashed in key order and prefixed with its size, so that two states produce the same
// hash input if and only if they are equal.
// Like Tree::state_hash(), the result must remain stable across releases.
std::uint64_t state_hash(const SystemState& state) noexcept {
  std::uint64_t h = hash_combine(1, state.domains.size());
  for (const auto& [domid, domain] : state.domains) h = mix_domain(hash_combine(h, domid), domain);
  h = hash_combine(h, state.connections.size());
  for (const auto& [id, connection] : state.connections) {
    h = hash_combine(hash_combine(hash_combine(h, id), connection.next_watch),
                     (connection.ring_disabled ? 1U : 0U) + (connection.until_enabled ? 2U : 0U));
    h = hash_combine(h, connection.watches.size());
    for (const auto& watch : connection.watches) {
      h = hash_text(hash_text(h, watch->path()), watch->token());
      h = hash_combine(hash_combine(mix_optional(h, watch->depth), watch->relative() ? 1 : 0),
                       watch->number);
    }
  }
  return mix_quotas(h, state.global_quotas);
}

}  // namespace vxs::store
