#include "daemon/server/lifecycle/introduced_domains.hh"

#include <fmt/format.h>

#include <cerrno>
#include <utility>

namespace vxs::daemon {

using protocol::ErrorCode;

IntroducedDomains::IntroducedDomains(const Domains& domains, const store::Journal& journal,
                                     StateRecorder& recorder, Delivery& delivery,
                                     ConnectionManager& connections, Hypervisor* hypervisor,
                                     Rings& rings, Observer& observer, CrashLedger& crashes)
    : domains_(domains),
      journal_(journal),
      recorder_(recorder),
      delivery_(delivery),
      connections_(connections),
      hypervisor_(hypervisor),
      rings_(rings),
      observer_(observer),
      crashes_(crashes) {}

// --- requests ----------------------------------------------------------------

Result<void, ErrorCode> IntroducedDomains::introduce(DomId domid, std::uint64_t gfn,
                                                     Port remote_port) {
  VXS_TRY(attach(domid, gfn, remote_port, Completes::kRequest));
  connect(domid, Rings::StartMode::kFresh);
  if (domid == domains_.control_domid()) return {};
  delivery_.fire_special("@introduceDomain");
  delivery_.fire_special("@introduceDomain", domid);
  return {};
}

Result<void, ErrorCode> IntroducedDomains::reintroduce(DomId domid, std::uint64_t gfn,
                                                       Port remote_port) {
  // xenopsd sends no RESUME: a second INTRODUCE follows both a soft reset and a cancelled suspend.
  if (const ShutdownState state = shutdown_state(domid); !state.still_down) {
    const bool keeps_ring = cancels_suspend(domid, remote_port);
    const auto ended =
        end_shutdown(domid, state, keeps_ring ? Completes::kRequest : Completes::kStep);
    if (!ended || keeps_ring) return ended;
  }
  Connection* const connection = connection_of(domid);
  if (connection == nullptr) return tl::unexpected(ErrorCode::kInval);
  const bool was_attached = !connection->unattached;
  // This record is only a step: the ring reset below completes the request.
  if (was_attached) {
    VXS_TRY(recorder_.record(make_introduction(domid, gfn, remote_port), Completes::kStep));
  } else {
    VXS_TRY(attach(domid, gfn, remote_port, Completes::kStep));
  }
  // A guest can make its toolstack repeat INTRODUCE, so that must not enable such a ring.
  if (!connections_.is_disabled_for_crashes(*connection)) connections_.reset_ring(*connection);
  if (was_attached) {
    rings_.reintroduce(domid, remote_port);
  } else {
    connect(domid, Rings::StartMode::kFresh);
  }
  return {};
}

Result<void, ErrorCode> IntroducedDomains::attach(DomId domid, std::uint64_t gfn, Port remote_port,
                                                  Completes completes) {
  const auto bound_port = rings_.attach(domid, remote_port, true);
  if (!bound_port) {
    const bool is_full = bound_port.error().code == ENOSPC;
    return tl::unexpected(is_full ? ErrorCode::kNospc : ErrorCode::kInval);
  }
  const auto recorded = recorder_.record(make_introduction(domid, gfn, *bound_port), completes);
  if (!recorded) rings_.detach(domid);
  return recorded;
}

Result<void, ErrorCode> IntroducedDomains::resume(DomId domid) {
  const Domain* domain = domains_.find(domid);
  if (domain == nullptr || !domain->introduced) return tl::unexpected(ErrorCode::kNoent);
  return end_shutdown(domid, shutdown_state(domid), Completes::kRequest);
}

Result<void, ErrorCode> IntroducedDomains::enable_ring(DomId domid) {
  Connection* const connection = connection_of(domid);
  if (connection == nullptr) return tl::unexpected(ErrorCode::kNoent);
  const bool was_disabled = connections_.is_disabled_for_crashes(*connection);
  // The page cannot be reset now, and a restart would forget to do so later.
  if (was_disabled && connection->unattached) return tl::unexpected(ErrorCode::kBusy);
  crashes_.forget(domid);
  if (!was_disabled) return {};
  connections_.reset_ring(*connection);
  rings_.reset(domid);
  observer_.info(fmt::format("dom{}: ring enabled", domid));
  return {};
}

std::vector<DomId> IntroducedDomains::disabled_guests() const {
  std::vector<DomId> domids;
  for (const auto& [domid, domain] : domains_.state().domains) {
    if (domain.introduced && domains_.session(domain.connection).until_enabled)
      domids.push_back(domid);
  }
  return domids;
}

Result<void, ErrorCode> IntroducedDomains::set_target(DomId domid, DomId target) {
  for (const DomId id : {domid, target}) {
    if (!domains_.is_introduced(id)) return tl::unexpected(ErrorCode::kNoent);
  }
  // A permanent domain such as dom0 can neither be a target nor have one.
  if (domains_.is_permanent(domid) || domains_.is_permanent(target))
    return tl::unexpected(ErrorCode::kInval);
  for (const DomId id : {domid, target}) {
    if (connection_of(id) == nullptr) return tl::unexpected(ErrorCode::kInval);
  }
  const auto recorded =
      recorder_.record(store::DomainTarget{.domid = domid, .target = target}, Completes::kRequest);
  if (recorded) apply_target(domid);
  return recorded;
}

// --- connections -------------------------------------------------------------

Connection* IntroducedDomains::connection_of(DomId domid) const {
  const Domain* const domain = domains_.find(domid);
  return domain != nullptr && domain->introduced ? connections_.find(domain->connection) : nullptr;
}

store::DomainIntroduced IntroducedDomains::make_introduction(DomId domid, std::uint64_t gfn,
                                                             Port remote_port) {
  const Domain& domain = *domains_.find(domid);
  return {.domid = domid,
          .incarnation = domain.incarnation,
          .connection = domain.introduced ? domain.connection : connections_.new_id(),
          .gfn = gfn,
          .remote_port = remote_port,
          .handle = domain.handle};
}

Connection& IntroducedDomains::open_connection(DomId domid, Rings::StartMode mode) {
  if (Connection* const existing = connection_of(domid)) return *existing;
  const Domain& domain = *domains_.find(domid);
  Connection::Peer peer;
  peer.id = domain.connection;
  peer.caller.domid = domid;
  peer.caller.incarnation = domain.incarnation;
  peer.caller.privileged = domid == domains_.control_domid();
  peer.features = domain.features.value_or(kOfferedFeatures);
  peer.ring = true;
  connections_.reserve_id(peer.id);
  Connection& connection = connections_.add(std::move(peer));
  if (mode == Rings::StartMode::kResumed) connection.next_tx = connections_.unused_tx_id();
  return connection;
}

void IntroducedDomains::connect(DomId domid, Rings::StartMode mode) {
  crashes_.run(responsible_domain(domid), Work::kSession, [&] {
    Connection& connection = open_connection(domid, mode);
    connection.unattached = false;
    unattached_domains_.erase(domid);
    rings_.serve(domid, connection, mode);
  });
}

void IntroducedDomains::defer_attach(DomId domid) {
  unattached_domains_.insert(domid);
  if (!domains_.find(domid)->introduced) return;  // a host ring that has never been served
  crashes_.run(responsible_domain(domid), Work::kSession, [&] {
    Connection& connection = open_connection(domid, Rings::StartMode::kResumed);
    connection.unattached = true;
    if (connections_.is_disabled_for_crashes(connection)) connections_.disable_ring(connection);
    rings_.buffer_output(domid, connection);
  });
}

void IntroducedDomains::apply_target(DomId domid) {
  const Domain& domain = *domains_.find(domid);
  Connection* const connection = connection_of(domid);
  if (connection == nullptr) return;
  const Domain* target = domains_.find(domain.target);
  if (target == nullptr) {
    connection->set_target(kDomIdInvalid, 0);
  } else {
    connection->set_target(domain.target, target->incarnation);
  }
}

// --- shutdowns ---------------------------------------------------------------

void IntroducedDomains::record_shutdowns(std::span<const DomainInfo> changed) {
  rescan_needed_ = false;
  bool any_shutdown = false;
  for (const DomainInfo& current : changed) {
    if (current.shutdown) {
      any_shutdown = announce_shutdown(current) || any_shutdown;
    } else if (!recorder_.record(store::DomainShutdown{.domid = current.domid, .seen = false},
                                 Completes::kStep)) {
      rescan_needed_ = true;
    }
  }
  if (any_shutdown)
    delivery_.fire_special("@releaseDomain");  // D18: one event for all shutdowns in this scan
}

bool IntroducedDomains::announce_shutdown(const DomainInfo& info) {
  if (!recorder_.record(
          store::DomainShutdown{.domid = info.domid, .seen = true, .reason = info.shutdown_reason},
          Completes::kStep)) {
    rescan_needed_ = true;
    return false;
  }
  // Assume a suspend if the reason is unknown, as after a restart.
  shutdown_reasons_[info.domid] = info.shutdown_reason.value_or(kShutdownSuspend);
  delivery_.fire_special("@releaseDomain", info.domid);
  return true;
}

IntroducedDomains::ShutdownState IntroducedDomains::shutdown_state(DomId domid) {
  if (!domains_.find(domid)->shutdown_seen) return {};
  const auto info = hypervisor_->domain(domid);
  if (!info) rescan_needed_ = true;
  if (!info || !*info || !(*info)->shutdown || (*info)->dying) return {};
  // An unknown reason never matches: a repeated @releaseDomain is harmless, but a lost one is not.
  const auto announced = shutdown_reasons_.find(domid);
  if (announced != shutdown_reasons_.end() && announced->second == (*info)->shutdown_reason) {
    return {.still_down = true, .down_again = {}};
  }
  return {.still_down = false, .down_again = *info};
}

Result<void, ErrorCode> IntroducedDomains::end_shutdown(DomId domid, const ShutdownState& state,
                                                        Completes completes) {
  if (domains_.find(domid)->shutdown_seen) {
    VXS_TRY(recorder_.record(store::DomainShutdown{.domid = domid, .seen = false}, completes));
  }
  shutdown_reasons_.erase(domid);
  // Toolstacks resume a domain before they notify the store. The VIRQ of a shutdown in between was
  // ignored, because the previous shutdown had not ended yet.
  if (state.down_again && announce_shutdown(*state.down_again))
    delivery_.fire_special("@releaseDomain");
  return {};
}

// Linux, Windows and Mini-OS do not register their watches again after a cancelled suspend, and
// they are already using the ring when the INTRODUCE arrives.
bool IntroducedDomains::cancels_suspend(DomId domid, Port remote_port) {
  const auto reason = shutdown_reasons_.find(domid);
  if (reason == shutdown_reasons_.end() || reason->second != kShutdownSuspend) return false;
  const Domain& domain = *domains_.find(domid);
  const Connection* const connection = connection_of(domid);
  const bool broken = domains_.session(domain.connection).ring_disabled ||
                      (connection != nullptr && connection->is_closing());
  return !broken && remote_port == domain.remote_port && rings_.is_connected(domid);
}

// --- removal -----------------------------------------------------------------

void IntroducedDomains::stop_serving(DomId domid) {
  rings_.detach(domid);  // a mapped page would keep the domain around as a zombie
  if (Connection* const connection = connection_of(domid)) {
    // Discard the output now, even if the journal rejects the clean-up: it will never be read.
    connection->receives_events = false;
    connection->outbox.clear();
  }
  revoke_stub_domains(domid);
}

void IntroducedDomains::revoke_stub_domains(DomId target) {
  for (const DomId stub : domains_.stub_domains_for(target)) {
    recorder_.force_record(store::DomainTarget{.domid = stub, .target = kDomIdInvalid});
    apply_target(stub);
  }
}

void IntroducedDomains::prepare_removal(DomId domid) {
  revoke_stub_domains(domid);
  // The history can attribute records to the domain only until its removal.
  Connection* const connection = connection_of(domid);
  if (connection != nullptr && !journal_.failing()) connections_.abandon_transactions(*connection);
}

void IntroducedDomains::disconnect(DomId domid, Connection* connection) {
  crashes_.run(domid, Work::kServing, [&] {
    rings_.detach(domid);
    if (connection != nullptr) connections_.remove(*connection);
  });
  unattached_domains_.erase(domid);
  shutdown_reasons_.erase(domid);
}

}  // namespace vxs::daemon
