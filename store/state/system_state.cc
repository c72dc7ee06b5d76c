#include "store/state/system_state.hh"

#include <utility>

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
                                                .path = std::string(change.path),
                                                .token = std::string(change.token),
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

 private:
  [[nodiscard]] SystemState::DomainState* find(DomId domid) {
    const auto found = state_.domains.find(domid);
    return found == state_.domains.end() ? nullptr : &found->second;
  }

  SystemState& state_;
};

}  // namespace

bool SystemState::apply(const StateChange& change) {
  return std::visit(ChangeApplier(*this), change);
}

}  // namespace vxs::store
