// The state beside the tree: which domains there are, what each connection watches, quotas. Only
// apply() changes it, with the function that replay uses (store/system_state.hh).
#pragma once

#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "daemon/host/config/quota.hh"
#include "protocol/ids.hh"
#include "store/state_change.hh"
#include "store/system_state.hh"

namespace vxs::daemon {

/// One life of a domid, introduced or not (conformance F1). Its incarnation is 0 for a permanent
/// domain and without Xen.
using Domain = store::SystemState::DomainState;

/// One thread.
class Domains {
 public:
  /// `configured`: the quotas of the configuration. `control_domid`: the privileged domain (A4).
  Domains(DomId store_domid, config::QuotaSettings configured, DomId control_domid = 0)
      : store_domid_(store_domid), control_domid_(control_domid), configured_(configured) {}

  /// The domain the daemon runs in: sockets act as it.
  [[nodiscard]] DomId store_domid() const noexcept { return store_domid_; }
  [[nodiscard]] DomId control_domid() const noexcept { return control_domid_; }
  /// A4: do sockets have the control domain's rights?
  [[nodiscard]] bool sockets_privileged() const noexcept { return store_domid_ == control_domid_; }
  /// True for a domain whose ring is served from the start, because no toolstack runs yet that
  /// could introduce it (A24, A25).
  [[nodiscard]] bool served_always(DomId domid) const noexcept {
    return domid == store_domid_ || domid == control_domid_;
  }
  /// Domains that never go (F12).
  [[nodiscard]] bool permanent(DomId domid) const noexcept {
    return domid == 0 || served_always(domid);
  }
  [[nodiscard]] bool introduced(DomId domid) const noexcept {
    const Domain* domain = find(domid);
    return domid == store_domid_ || (domain != nullptr && domain->introduced);
  }

  /// At start: the state that was recovered.
  void begin_with(store::SystemState state);
  /// REQUIRES: the change fits the state.
  void apply(const store::StateChange& change);
  /// A copy of it costs some pointers for each domain and connection.
  [[nodiscard]] const store::SystemState& state() const noexcept { return state_; }

  /// nullptr if this domid is not known. Valid until the domain goes.
  [[nodiscard]] const Domain* find(DomId domid) const noexcept;
  /// The domids of all, for a loop in which domains go.
  [[nodiscard]] std::vector<DomId> ids() const;
  /// The domains whose target `domid` is, known or not. A death costs no look at all others.
  [[nodiscard]] std::vector<DomId> stubs_of(DomId domid) const;

  /// The watches of a connection; an empty state if it has none. Valid until the next change.
  [[nodiscard]] const store::SystemState::ConnectionState& session(ConnectionId id) const noexcept;
  /// Its watches in order of registration.
  [[nodiscard]] std::vector<const store::Watch*> watches_in_order(ConnectionId id) const;
  /// The connection that loses all its watches by `change`.
  [[nodiscard]] std::optional<ConnectionId> session_ended_by(
      const store::StateChange& change) const noexcept;

  [[nodiscard]] const config::QuotaSettings& configured() const noexcept { return configured_; }
  /// Sets a quota's configured value, which applies to domains that have none of their own.
  void configure(config::Quota quota, std::uint32_t value) noexcept { configured_[quota] = value; }
  /// The global values. They seed domains made later only (B22).
  [[nodiscard]] config::QuotaSettings globals() const { return with(state_.global_quotas); }
  [[nodiscard]] config::QuotaSettings quotas_of(const Domain& domain) const {
    return with(domain.quotas);
  }

 private:
  [[nodiscard]] config::QuotaSettings with(
      const std::map<std::string, std::uint32_t>& quotas) const;

  DomId store_domid_;
  DomId control_domid_;
  config::QuotaSettings configured_;
  store::SystemState state_;
  const store::SystemState::ConnectionState no_session_;
  std::set<std::pair<DomId, DomId>> targets_;  ///< target and stub, of all that have one
};

}  // namespace vxs::daemon
