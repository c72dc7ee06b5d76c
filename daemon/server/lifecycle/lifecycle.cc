#include "daemon/server/lifecycle/lifecycle.hh"

#include <fmt/format.h>

#include <cassert>
#include <chrono>
#include <cstring>
#include <string>

#include "daemon/server/server.hh"
#include "store/base/result.hh"

namespace vxs::daemon {

using protocol::ErrorCode;

namespace {

/// Returns the error reply for an INTRODUCE whose ring cannot be attached.
ErrorCode introduce_error(const AttachError& error) {
  return error.code == ENOSPC ? ErrorCode::kNospc : ErrorCode::kInval;
}

}  // namespace

Lifecycle::Lifecycle(Server& server, Domains& domains, Hypervisor* hypervisor, Rings& rings,
                     LifecycleOptions options)
    : server_(server),
      domains_(domains),
      hypervisor_(hypervisor),
      rings_(rings),
      options_(options),
      nodes_(domains) {}

Lifecycle::Result<void> Lifecycle::record(const store::StateChange& change) {
  return server_.record_state(change, Server::Completes::kRequest);
}

Lifecycle::Result<void> Lifecycle::record_step(const store::StateChange& change) {
  return server_.record_state(change, Server::Completes::kStep);
}

// --- domain discovery --------------------------------------------------------

void Lifecycle::warn(Warning kind, std::string_view message) {
  const auto line =
      limiter_.filter(static_cast<std::uint64_t>(kind),
                      logging::RateLimiter::to_time_point(server_.clock().monotonic_us()), message);
  if (line) server_.observer().warn(*line);
}

Lifecycle::Result<const Domain*> Lifecycle::ensure_known(DomId domid, VerifyIdentity verify) {
  if (domid >= kDomIdFirstReserved) return tl::unexpected(ErrorCode::kNoent);
  const Domain* domain = domains_.find(domid);
  const bool query_xen = hypervisor_ != nullptr && !domains_.is_permanent(domid);
  if (domain != nullptr && (!query_xen || verify == VerifyIdentity::kNo)) return domain;
  DomainInfo info;
  info.domid = domid;
  if (query_xen) {
    const auto queried = hypervisor_->domain(domid);
    if (!queried) {
      warn(Warning::kQueryFailed,
           fmt::format("cannot query Xen for dom{}: {}", domid, std::strerror(queried.error())));
      return tl::unexpected(ErrorCode::kNoent);
    }
    if (!*queried || (*queried)->dying) return tl::unexpected(ErrorCode::kNoent);
    info = **queried;
  }
  if (domain != nullptr) {
    if (!dead_domains_.contains(domid) && confirm_identity(info)) return domain;
    // F8: the domid was reused. Remove the old instance first, so the new one inherits nothing.
    rings_.detach(domid);
    if (const auto destroyed = destroy(domid, "destroyed"); !destroyed) {
      dead_domains_.insert(domid);
      return tl::unexpected(destroyed.error());
    }
  }
  return add_domain(info);
}

Lifecycle::Result<const Domain*> Lifecycle::add_domain(const DomainInfo& info) {
  store::DomainDiscovered discovery{
      .domid = info.domid, .incarnation = 0, .handle = info.handle, .unique_id = info.unique_id};
  if (has_xen() && !domains_.is_permanent(info.domid)) {
    // Xen's unique ID cannot be used here, because a domain that is released and introduced again
    // must get a new incarnation.
    discovery.incarnation = server_.journal().last_seq() + 1;
  }
  VXS_TRY(record_step(discovery));
  // Copy the global quotas that were set at run time to the domain, so that they survive a restart.
  // Quotas from the configuration are not copied, because they may change across a restart.
  const auto& runtime_quotas = domains_.state().global_quotas;
  for (const auto& quota : config::quota_infos()) {
    const auto value = runtime_quotas.find(std::string(quota.name));
    if (value == runtime_quotas.end()) continue;
    server_.force_record_state(
        store::QuotaSet{.domid = info.domid, .name = quota.name, .value = value->second});
  }
  return domains_.find(info.domid);
}

Lifecycle::Result<Incarnation> Lifecycle::incarnation_of(DomId domid, VerifyIdentity verify) {
  if (domid >= kDomIdFirstReserved) return tl::unexpected(ErrorCode::kNoent);
  if (!has_xen() || domains_.is_permanent(domid)) return Incarnation{0};
  const auto domain = VXS_TRY(ensure_known(domid, verify));
  return domain->incarnation;
}

// --- introduction ------------------------------------------------------------

Lifecycle::Result<void> Lifecycle::introduce(DomId domid, std::uint64_t gfn, Port remote_port) {
  if (!has_xen()) {
    warn(Warning::kNoXen,
         fmt::format("cannot introduce dom{}: running without Xen (sockets only); replying EINVAL",
                     domid));
    return tl::unexpected(ErrorCode::kInval);
  }
  if (domains_.is_permanent(domid)) {
    const Domain* domain = domains_.find(domid);
    const bool unchanged =
        domain != nullptr && domain->introduced && domain->remote_port == remote_port;
    if (unchanged) return {};
    if (domid == domains_.store_domid() || (domain != nullptr && domain->introduced)) {
      return tl::unexpected(ErrorCode::kInval);  // F5
    }
  }
  const auto result = ensure_known(domid, VerifyIdentity::kYes);
  if (!result) {
    return tl::unexpected(result.error() == ErrorCode::kNoent ? ErrorCode::kInval : result.error());
  }
  const Domain& domain = **result;
  if (domain.introduced) return reintroduce(domid, gfn, remote_port);

  const auto bound_port = rings_.attach(domid, remote_port, true);
  if (!bound_port) return tl::unexpected(introduce_error(bound_port.error()));
  const auto recorded = record(store::DomainIntroduced{.domid = domid,
                                                       .incarnation = domain.incarnation,
                                                       .connection = server_.new_connection_id(),
                                                       .gfn = gfn,
                                                       .remote_port = *bound_port,
                                                       .handle = domain.handle});
  if (!recorded) {
    rings_.detach(domid);
    return recorded;
  }
  connect(domid, Rings::StartMode::kFresh);
  if (domid == domains_.control_domid()) return {};
  fire("@introduceDomain");
  fire("@introduceDomain", domid);
  return {};
}

Connection* Lifecycle::connection_of(const Domain& domain) const {
  return domain.introduced ? server_.find_connection(domain.connection) : nullptr;
}

/// Handles INTRODUCE for a domain that is already introduced (F3). This also re-enables a disabled
/// ring (A18).
Lifecycle::Result<void> Lifecycle::reintroduce(DomId domid, std::uint64_t gfn, Port remote_port) {
  const Domain& domain = *domains_.find(domid);
  // xenopsd sends no RESUME: a second INTRODUCE follows both a soft reset and a cancelled suspend.
  if (const ShutdownState state = shutdown_state(domid); !state.still_down) {
    const bool keeps_ring = cancels_suspend(domid, remote_port);
    const auto ended = end_shutdown(domid, state, keeps_ring);
    if (!ended || keeps_ring) return ended;
  }
  Connection* const connection = connection_of(domain);
  if (connection == nullptr || connection->unattached) {
    return reintroduce_unattached(domid, gfn, remote_port);
  }
  // This record is only a step: the ring reset below completes the request.
  const auto recorded = record_step(store::DomainIntroduced{.domid = domid,
                                                            .incarnation = domain.incarnation,
                                                            .connection = domain.connection,
                                                            .gfn = gfn,
                                                            .remote_port = remote_port,
                                                            .handle = domain.handle});
  if (!recorded) return recorded;
  server_.reset_ring(*connection);
  rings_.reintroduce(domid, remote_port);
  return {};
}

/// Like reintroduce(), for a domain whose ring could not be attached since the restart.
Lifecycle::Result<void> Lifecycle::reintroduce_unattached(DomId domid, std::uint64_t gfn,
                                                          Port remote_port) {
  if (!unattached_domains_.contains(domid)) return tl::unexpected(ErrorCode::kInval);
  const auto bound_port = rings_.attach(domid, remote_port, true);
  if (!bound_port) return tl::unexpected(introduce_error(bound_port.error()));
  const Domain& domain = *domains_.find(domid);
  const auto recorded = record_step(store::DomainIntroduced{.domid = domid,
                                                            .incarnation = domain.incarnation,
                                                            .connection = domain.connection,
                                                            .gfn = gfn,
                                                            .remote_port = *bound_port,
                                                            .handle = domain.handle});
  if (!recorded) {
    rings_.detach(domid);
    return recorded;
  }
  server_.reset_ring(*connection_of(domain));
  connect(domid, Rings::StartMode::kFresh);
  drop_unclaimed_channels();
  return {};
}

Connection& Lifecycle::open_connection(DomId domid, Rings::StartMode mode) {
  const Domain& domain = *domains_.find(domid);
  if (Connection* const existing = connection_of(domain)) return *existing;
  Connection::Peer peer;
  peer.id = domain.connection;
  peer.caller.domid = domid;
  peer.caller.incarnation = domain.incarnation;
  peer.caller.privileged = domid == domains_.control_domid();
  peer.features = domain.features.value_or(kOfferedFeatures);
  peer.ring = true;
  server_.reserve_connection_id(peer.id);
  Connection& connection = server_.add_connection(std::move(peer));
  if (mode == Rings::StartMode::kResumed) connection.next_tx = server_.unused_tx_id();
  return connection;
}

void Lifecycle::connect(DomId domid, Rings::StartMode mode) {
  Connection& connection = open_connection(domid, mode);
  connection.unattached = false;
  unattached_domains_.erase(domid);
  rings_.serve(domid, connection, mode);
}

Lifecycle::Result<void> Lifecycle::release(DomId domid) {
  assert(!domains_.is_permanent(domid));
  if (!domains_.is_introduced(domid)) return tl::unexpected(ErrorCode::kNoent);
  return destroy(domid, "released", true);
}

Lifecycle::Result<void> Lifecycle::resume(DomId domid) {
  const Domain* domain = domains_.find(domid);
  if (domain == nullptr || !domain->introduced) return tl::unexpected(ErrorCode::kNoent);
  return end_shutdown(domid, shutdown_state(domid), true);
}

// --- shutdown and resumption -------------------------------------------------

bool Lifecycle::announce_shutdown(const DomainInfo& info) {
  if (!record_step(store::DomainShutdown{
          .domid = info.domid, .seen = true, .reason = info.shutdown_reason})) {
    rescan_needed_ = true;
    return false;
  }
  shutdown_reasons_[info.domid] = info.shutdown_reason;
  fire("@releaseDomain", info.domid);
  return true;
}

Lifecycle::ShutdownState Lifecycle::shutdown_state(DomId domid) {
  if (!domains_.find(domid)->shutdown_seen) return {};
  const auto info = hypervisor_->domain(domid);
  if (!info) rescan_needed_ = true;
  if (!info || !*info || !(*info)->shutdown || (*info)->dying) return {};
  const auto announced = shutdown_reasons_.find(domid);
  if (announced != shutdown_reasons_.end() && announced->second == (*info)->shutdown_reason) {
    return {.still_down = true, .down_again = {}};
  }
  return {.still_down = false, .down_again = *info};
}

Lifecycle::Result<void> Lifecycle::end_shutdown(DomId domid, const ShutdownState& state,
                                                bool completes_request) {
  if (domains_.find(domid)->shutdown_seen) {
    const store::DomainShutdown shutdown_ended{.domid = domid, .seen = false};
    VXS_TRY(completes_request ? record(shutdown_ended) : record_step(shutdown_ended));
  }
  shutdown_reasons_.erase(domid);
  // Toolstacks resume a domain before they notify the store. The VIRQ of a shutdown in between was
  // ignored, because the previous shutdown had not ended yet.
  if (state.down_again && announce_shutdown(*state.down_again)) fire("@releaseDomain");
  return {};
}

// Linux, Windows and Mini-OS do not register their watches again after a cancelled suspend, and
// they are already using the ring when the INTRODUCE arrives.
bool Lifecycle::cancels_suspend(DomId domid, Port remote_port) {
  const auto reason = shutdown_reasons_.find(domid);
  if (reason == shutdown_reasons_.end() || reason->second != kShutdownSuspend) return false;
  const Domain& domain = *domains_.find(domid);
  const Connection* const connection = connection_of(domain);
  const bool broken = domains_.session(domain.connection).ring_disabled ||
                      (connection != nullptr && connection->is_closing());
  return !broken && remote_port == domain.remote_port && rings_.is_connected(domid);
}

// --- targets, features, quotas -----------------------------------------------

Lifecycle::Result<void> Lifecycle::set_target(DomId domid, DomId target) {
  for (const DomId id : {domid, target}) {
    if (!domains_.is_introduced(id)) return tl::unexpected(ErrorCode::kNoent);
  }
  // A permanent domain such as dom0 can neither be a target nor have one.
  if (domains_.is_permanent(domid) || domains_.is_permanent(target))
    return tl::unexpected(ErrorCode::kInval);
  for (const DomId id : {domid, target}) {
    if (connection_of(*domains_.find(id)) == nullptr) return tl::unexpected(ErrorCode::kInval);
  }
  const auto recorded = record(store::DomainTarget{.domid = domid, .target = target});
  if (recorded) apply_target(domid);
  return recorded;
}

void Lifecycle::apply_target(DomId domid) {
  const Domain& domain = *domains_.find(domid);
  Connection* const connection = connection_of(domain);
  if (connection == nullptr) return;
  const Domain* target = domains_.find(domain.target);
  if (target == nullptr) {
    connection->set_target(kDomIdInvalid, 0);
  } else {
    connection->set_target(domain.target, target->incarnation);
  }
}

Lifecycle::Result<void> Lifecycle::set_features(DomId domid, std::uint32_t features) {
  return record(store::DomainFeatures{.domid = domid, .features = features});
}

void Lifecycle::apply_quotas(DomId domid) {
  const Domain& domain = *domains_.find(domid);
  server_.accounts().set_limits({domid, domain.incarnation}, domains_.quotas_of(domain));
}

Lifecycle::Result<void> Lifecycle::set_quota(std::optional<DomId> domid, config::Quota quota,
                                             std::uint32_t value) {
  const auto recorded = record(
      store::QuotaSet{.domid = domid, .name = config::quota_info(quota).name, .value = value});
  if (recorded && domid) apply_quotas(*domid);
  return recorded;
}

Lifecycle::Result<void> Lifecycle::configure_quota(config::Quota quota, std::uint32_t value) {
  const auto recorded = record(store::QuotaSet{
      .domid = {}, .name = config::quota_info(quota).name, .value = value, .configured = true});
  if (!recorded) return recorded;
  domains_.configure(quota, value);
  for (const DomId domid : domains_.ids()) apply_quotas(domid);
  return {};
}

}  // namespace vxs::daemon
