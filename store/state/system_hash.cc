// Computes the 64-bit hash of a SystemState. Each map is hashed in key order and prefixed with its
// size, so that two states produce the same hash input if and only if they are equal.
#include "store/base/hash_combine.hh"
#include "store/state/system_state.hh"

namespace vxs::store {
namespace {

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

// Like Tree::state_hash(), the result must remain stable across releases.
std::uint64_t state_hash(const SystemState& state) noexcept {
  std::uint64_t h = hash_combine(1, state.domains.size());
  for (const auto& [domid, domain] : state.domains) h = mix_domain(hash_combine(h, domid), domain);
  h = hash_combine(h, state.connections.size());
  for (const auto& [id, connection] : state.connections) {
    h = hash_combine(hash_combine(hash_combine(h, id), connection.next_watch),
                     connection.ring_disabled ? 1 : 0);
    h = hash_combine(h, connection.watches.size());
    for (const auto& watch : connection.watches) {
      h = hash_text(hash_text(h, watch->path), watch->token);
      h = hash_combine(hash_combine(mix_optional(h, watch->depth), watch->relative ? 1 : 0),
                       watch->number);
    }
  }
  return mix_quotas(h, state.global_quotas);
}

}  // namespace vxs::store
