// The persistent state other than the tree: domains, each connection's watches, and quotas. It is
// modified only by apply(), which shares its implementation with journal replay
// (store/state/system_state.hh).
#pragma once

#include <optional>
#include <set>
#include <span>
#include <utility>
#include <vector>

#include "daemon/config/quota.hh"
#include "protocol/ids.hh"
#include "store/state/state_change.hh"
#include "store/state/system_state.hh"

namespace vxs::daemon {

/// One domain instance, whether or not it has been introduced (conformance F1). The incarnation is
/// 0 for permanent domains and when running without Xen.
using Domain = store::SystemState::DomainState;

/// Not thread-safe.
class Domains {
 public:
  /// `configured_quotas` holds the quotas from the configuration. `control_domid` is the privileged
  /// domain (A4).
  Domains(DomId store_domid, config::QuotaSettings configured_quotas, DomId control_domid = 0)
      : store_domid_(store_domid),
        control_domid_(control_domid),
        configured_quotas_(configured_quotas) {}

  /// The domain in which the daemon runs. Socket clients act as this domain, with full privileges.
  [[nodiscard]] DomId store_domid() const noexcept { return store_domid_; }
  [[nodiscard]] DomId control_domid() const noexcept { return control_domid_; }
  /// Returns whether the daemon runs outside the control domain (A4).
  [[nodiscard]] bool is_split() const noexcept { return store_domid_ != control_domid_; }
  /// Returns whether the domain's ring is served from start-up, when no toolstack is running yet to
  /// introduce it (A24, A25).
  [[nodiscard]] bool served_from_startup(DomId domid) const noexcept {
    return domid == store_domid_ || domid == control_domid_;
  }
  /// Returns whether the domain can never be released or removed (F12).
  [[nodiscard]] bool is_permanent(DomId domid) const noexcept {
    return domid == 0 || served_from_startup(domid);
  }
  [[nodiscard]] bool is_introduced(DomId domid) const noexcept {
    const Domain* domain = find(domid);
    return domid == store_domid_ || (domain != nullptr && domain->introduced);
  }

  /// Installs the recovered state at start-up.
  void restore(store::SystemState state);
  /// REQUIRES: `change` is valid for the current state.
  void apply(const store::StateChange& change);
  /// Copying the state costs a few pointers per domain and connection.
  [[nodiscard]] const store::SystemState& state() const noexcept { return state_; }

  /// Returns nullptr if the domid is unknown. The pointer is valid until the domain is removed.
  [[nodiscard]] const Domain* find(DomId domid) const noexcept;
  /// Returns a copy of all domids in ascending order, also for loops that remove domains.
  [[nodiscard]] std::vector<DomId> ids() const;
  /// The fields of a domain that are compared with Xen's list on every VIRQ_DOM_EXC.
  struct Summary {
    DomId domid = 0;
    bool introduced = false;
    bool shutdown_seen = false;
    bool has_unique_id = false;
    decltype(Domain::handle) handle{};
  };
  /// Returns all domains in ascending order of domid. Iterating over this dense array is many times
  /// faster than iterating over state(). It is valid until the next change.
  [[nodiscard]] std::span<const Summary> summaries() const noexcept { return summaries_; }
  /// Returns the domains that have `domid` as their target, even if `domid` is unknown. Uses an
  /// index, so removing a domain does not require a scan of all the others.
  [[nodiscard]] std::vector<DomId> stub_domains_for(DomId domid) const;

  /// Returns a connection's watches, or an empty state if it has none. The reference is valid until
  /// the next change.
  [[nodiscard]] const store::SystemState::ConnectionState& session(ConnectionId id) const noexcept;
  /// Returns a connection's watches in order of registration.
  [[nodiscard]] std::vector<const store::Watch*> watches_in_order(ConnectionId id) const;
  /// Returns the connection whose watches would all be removed by `change`, if any.
  [[nodiscard]] std::optional<ConnectionId> session_ended_by(
      const store::StateChange& change) const noexcept;

  /// Sets a quota's configured value, which applies to domains that do not override it.
  void configure(config::Quota quota, std::uint32_t value) noexcept {
    configured_quotas_[quota] = value;
  }
  /// The global quotas: the configured values, unless they were changed at run time.
  [[nodiscard]] config::QuotaSettings global_quotas() const {
    return with_overrides(configured_quotas_, state_.global_quotas);
  }
  [[nodiscard]] config::QuotaSettings quotas_of(const Domain& domain) const {
    return with_overrides(global_quotas(), domain.quotas);
  }

 private:
  /// Adds, updates or removes the entry of `domid` in summaries_.
  void summarise(DomId domid);
  [[nodiscard]] static config::QuotaSettings with_overrides(
      config::QuotaSettings settings, const std::map<std::string, std::uint32_t>& quotas);

  DomId store_domid_;
  DomId control_domid_;
  config::QuotaSettings configured_quotas_;
  store::SystemState state_;
  std::vector<Summary> summaries_;
  const store::SystemState::ConnectionState no_session_;
  std::set<std::pair<DomId, DomId>> targets_;  ///< (target, stub domain) pairs
};

}  // namespace vxs::daemon
