#include "daemon/server/lifecycle/lifecycle.hh"

#include <fmt/format.h>

#include <algorithm>
#include <cassert>
#include <cerrno>
#include <cstring>
#include <string>
#include <utility>
#include <vector>

#include "store/base/plural.hh"
#include "store/xen/paths.hh"
#include "store/xen/toolstack_nodes.hh"

namespace vxs::daemon {

using protocol::ErrorCode;
using Progress = NodeCleaner::Progress;

namespace {

/// The domains, nodes and events after which a clean-up pauses, so that clients are still served
/// when many guests die at once.
constexpr std::uint64_t kWorkPerBatch = 500;
constexpr std::string_view kReasonDestroyed = "destroyed";

/// Returns the error reply for an INTRODUCE whose ring cannot be attached.
ErrorCode introduce_error(const AttachError& error) {
  return error.code == ENOSPC ? ErrorCode::kNospc : ErrorCode::kInval;
}

/// Returns the incarnation of `domid` in the permission list of /local/domain/<domid>, or 0 if
/// there is none. Toolstacks list the domain there as either the owner or a reader.
Incarnation incarnation_from_domain_path(const store::Tree& tree, DomId domid) {
  const store::Node* const domain_node = tree.find(xen::domain_path(domid));
  if (domain_node == nullptr) return 0;
  for (const auto& entry : domain_node->perms()->entries()) {
    if (entry.domid == domid && entry.incarnation != kIncarnationStale) return entry.incarnation;
  }
  return 0;
}

bool has_new_handle(const Domains::Summary& known, const DomainInfo& info) {
  // Unlike the comparison of arrays, this memcmp() is inlined.
  return info.handle &&
         std::memcmp(info.handle->data(), known.handle.data(), known.handle.size()) != 0;
}

/// Returns whether Xen reports the recorded state and identity of a domain.
bool matches_record(const Domains::Summary& known, const DomainInfo& info) {
  return info.shutdown == known.shutdown_seen && !has_new_handle(known, info) &&
         (known.has_unique_id || info.unique_id == 0);
}

}  // namespace

Lifecycle::Lifecycle(const transactions::Head& head, Domains& domains,
                     const store::Journal& journal, Accounts& accounts, Admission& admission,
                     ConnectionManager& connections, StateRecorder& recorder, Delivery& delivery,
                     NodeCleaner& cleaner, IdentityChecker& identity, Hypervisor* hypervisor,
                     Rings& rings, Clock& clock, Observer& observer, CrashLedger& crashes,
                     Port control_port)
    : head_(head),
      domains_(domains),
      journal_(journal),
      accounts_(accounts),
      admission_(admission),
      connections_(connections),
      recorder_(recorder),
      delivery_(delivery),
      cleaner_(cleaner),
      identity_(identity),
      hypervisor_(hypervisor),
      rings_(rings),
      clock_(clock),
      observer_(observer),
      crashes_(crashes),
      control_port_(control_port) {}

Result<void, ErrorCode> Lifecycle::record(const store::StateChange& change) {
  return recorder_.record(change, Completes::kRequest);
}

Result<void, ErrorCode> Lifecycle::record_step(const store::StateChange& change) {
  return recorder_.record(change, Completes::kStep);
}

// --- domain discovery --------------------------------------------------------

void Lifecycle::warn(Warning kind, std::string_view message) {
  const auto line =
      limiter_.filter(static_cast<std::uint64_t>(kind),
                      logging::RateLimiter::to_time_point(clock_.monotonic_us()), message);
  if (line) observer_.warn(*line);
}

Result<const Domain*, ErrorCode> Lifecycle::ensure_known(DomId domid, VerifyIdentity verify) {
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
    if (!dead_domains_.contains(domid) && identity_.confirm(info)) return domain;
    // F8: the domid was reused. Remove the old instance first, so the new one inherits nothing.
    mark_dead(domid, kReasonDestroyed);
    VXS_TRY(destroy(domid, dead_domains_.at(domid), Completes::kStep));
  }
  return add_domain(info);
}

Result<const Domain*, ErrorCode> Lifecycle::add_domain(const DomainInfo& info) {
  store::DomainDiscovered discovery{.domid = info.domid,
                                    .incarnation = 0,
                                    .handle = info.handle.value_or(DomainHandle{}),
                                    .unique_id = info.unique_id};
  if (has_xen() && !domains_.is_permanent(info.domid)) {
    // Xen's unique ID cannot be used here, because a domain that is released and introduced again
    // must get a new incarnation.
    discovery.incarnation = journal_.last_seq() + 1;
  }
  crashes_.forget(info.domid);
  VXS_TRY(record_step(discovery));
  return domains_.find(info.domid);
}

Result<Incarnation, ErrorCode> Lifecycle::incarnation_of(DomId domid, VerifyIdentity verify) {
  if (domid >= kDomIdFirstReserved) return tl::unexpected(ErrorCode::kNoent);
  if (!has_xen() || domains_.is_permanent(domid)) return Incarnation{0};
  const auto domain = VXS_TRY(ensure_known(domid, verify));
  return domain->incarnation;
}

// --- introduction ------------------------------------------------------------

Result<void, ErrorCode> Lifecycle::introduce(DomId domid, std::uint64_t gfn, Port remote_port) {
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
                                                       .connection = connections_.new_id(),
                                                       .gfn = gfn,
                                                       .remote_port = *bound_port,
                                                       .handle = domain.handle});
  if (!recorded) {
    rings_.detach(domid);
    return recorded;
  }
  connect(domid, Rings::StartMode::kFresh);
  if (domid == domains_.control_domid()) return {};
  delivery_.fire_special("@introduceDomain");
  delivery_.fire_special("@introduceDomain", domid);
  return {};
}

Connection* Lifecycle::connection_of(const Domain& domain) const {
  return domain.introduced ? connections_.find(domain.connection) : nullptr;
}

/// Handles INTRODUCE for a domain that is already introduced (F3). This also re-enables a disabled
/// ring (A18).
Result<void, ErrorCode> Lifecycle::reintroduce(DomId domid, std::uint64_t gfn, Port remote_port) {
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
  VXS_TRY(record_step(store::DomainIntroduced{.domid = domid,
                                              .incarnation = domain.incarnation,
                                              .connection = domain.connection,
                                              .gfn = gfn,
                                              .remote_port = remote_port,
                                              .handle = domain.handle}));
  // A guest can make its toolstack repeat INTRODUCE, so that must not enable such a ring.
  if (!connections_.is_disabled_for_crashes(*connection)) connections_.reset_ring(*connection);
  rings_.reintroduce(domid, remote_port);
  return {};
}

Result<void, ErrorCode> Lifecycle::enable_ring(DomId domid) {
  const Domain* const domain = domains_.find(domid);
  Connection* const connection = domain != nullptr ? connection_of(*domain) : nullptr;
  if (connection == nullptr) return tl::unexpected(ErrorCode::kNoent);
  const bool was_disabled = connections_.is_disabled_for_crashes(*connection);
  crashes_.forget(domid);
  if (!was_disabled) return {};
  connections_.reset_ring(*connection);
  rings_.reset(domid);
  observer_.info(fmt::format("dom{}: ring enabled", domid));
  return {};
}

std::vector<DomId> Lifecycle::disabled_guests() const {
  std::vector<DomId> domids;
  for (const auto& [domid, domain] : domains_.state().domains) {
    if (domain.introduced && domains_.session(domain.connection).until_enabled)
      domids.push_back(domid);
  }
  return domids;
}

/// Like reintroduce(), for a domain whose ring could not be attached since the restart.
Result<void, ErrorCode> Lifecycle::reintroduce_unattached(DomId domid, std::uint64_t gfn,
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
  Connection& connection = *connection_of(domain);
  if (!connections_.is_disabled_for_crashes(connection)) connections_.reset_ring(connection);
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
  connections_.reserve_id(peer.id);
  Connection& connection = connections_.add(std::move(peer));
  if (mode == Rings::StartMode::kResumed) connection.next_tx = connections_.unused_tx_id();
  return connection;
}

void Lifecycle::connect(DomId domid, Rings::StartMode mode) {
  crashes_.run(responsible_domain(domid), Work::kSession, [&] {
    Connection& connection = open_connection(domid, mode);
    connection.unattached = false;
    unattached_domains_.erase(domid);
    rings_.serve(domid, connection, mode);
  });
}

Result<void, ErrorCode> Lifecycle::release(DomId domid) {
  assert(!domains_.is_permanent(domid));
  if (!domains_.is_introduced(domid)) return tl::unexpected(ErrorCode::kNoent);
  return destroy(domid, "released", Completes::kRequest);
}

Result<void, ErrorCode> Lifecycle::resume(DomId domid) {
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
  // Assume a suspend if the reason is unknown, as recover() does.
  shutdown_reasons_[info.domid] = info.shutdown_reason.value_or(kShutdownSuspend);
  delivery_.fire_special("@releaseDomain", info.domid);
  return true;
}

Lifecycle::ShutdownState Lifecycle::shutdown_state(DomId domid) {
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

Result<void, ErrorCode> Lifecycle::end_shutdown(DomId domid, const ShutdownState& state,
                                                bool completes_request) {
  if (domains_.find(domid)->shutdown_seen) {
    const store::DomainShutdown shutdown_ended{.domid = domid, .seen = false};
    VXS_TRY(completes_request ? record(shutdown_ended) : record_step(shutdown_ended));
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

Result<void, ErrorCode> Lifecycle::set_target(DomId domid, DomId target) {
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

Result<void, ErrorCode> Lifecycle::set_features(DomId domid, std::uint32_t features) {
  return record(store::DomainFeatures{.domid = domid, .features = features});
}

void Lifecycle::apply_quotas(DomId domid) {
  const Domain& domain = *domains_.find(domid);
  accounts_.set_limits({domid, domain.incarnation}, domains_.quotas_of(domain));
}

Result<void, ErrorCode> Lifecycle::set_quota(std::optional<DomId> domid, config::Quota quota,
                                             std::uint32_t value) {
  VXS_TRY(record(
      store::QuotaSet{.domid = domid, .name = config::quota_info(quota).name, .value = value}));
  for (const DomId affected : domid ? std::vector{*domid} : domains_.ids()) apply_quotas(affected);
  return {};
}

Result<void, ErrorCode> Lifecycle::set_quota_for_new_domains(config::Quota quota,
                                                             std::uint32_t value) {
  const std::string name(config::quota_info(quota).name);
  const std::uint32_t current = domains_.global_quotas()[quota];
  for (const DomId domid : domains_.ids()) {
    if (value == current || domains_.is_permanent(domid) ||
        domains_.find(domid)->quotas.contains(name)) {
      continue;
    }
    VXS_TRY(record_step(store::QuotaSet{.domid = domid, .name = name, .value = current}));
  }
  return set_quota({}, quota, value);
}

Result<void, ErrorCode> Lifecycle::configure_quota(config::Quota quota, std::uint32_t value) {
  VXS_TRY(record(store::QuotaSet{
      .domid = {}, .name = config::quota_info(quota).name, .value = value, .configured = true}));
  domains_.configure(quota, value);
  for (const DomId domid : domains_.ids()) apply_quotas(domid);
  return {};
}

// --- Xen's domain list -------------------------------------------------------

void Lifecycle::scan(std::span<const DomainInfo> domain_list) {
  rescan_needed_ = false;
  identity_.set_scan_up_to_date(false);
  // Walk both lists in parallel, as both are sorted by domid. Most domains are unchanged.
  std::vector<DomId> dead;
  std::vector<const DomainInfo*> to_check;
  auto info = domain_list.begin();
  for (const Domains::Summary& known : domains_.summaries()) {
    const DomId domid = known.domid;
    if (domains_.is_permanent(domid)) continue;
    while (info != domain_list.end() && info->domid < domid) ++info;
    if (info == domain_list.end() || info->domid != domid || info->dying ||
        dead_domains_.contains(domid)) {
      dead.push_back(domid);
      continue;
    }
    // The mapped page of an attached ring proves the identity of its domain.
    const bool attached = known.introduced && !unattached_domains_.contains(domid);
    if (!attached || !matches_record(known, *info)) to_check.push_back(&*info);
  }
  std::vector<DomainInfo> changed;
  for (const DomainInfo* current : to_check) {
    const Domain& domain = *domains_.find(current->domid);
    if (!identity_.confirm(*current)) {
      dead.push_back(current->domid);
    } else if (current->shutdown != domain.shutdown_seen && domain.introduced) {
      changed.push_back(*current);
    }
  }
  for (const DomId domid : dead) mark_dead(domid, kReasonDestroyed);
  identity_.set_scan_up_to_date(true);
  if (!dead.empty()) clean_up_batch();
  bool any_shutdown = false;
  for (const DomainInfo& current : changed) {
    if (current.shutdown) {
      any_shutdown = announce_shutdown(current) || any_shutdown;
    } else if (!record_step(store::DomainShutdown{.domid = current.domid, .seen = false})) {
      rescan_needed_ = true;
    }
  }
  if (any_shutdown)
    delivery_.fire_special("@releaseDomain");  // D18: one event for all shutdowns in this scan
}

void Lifecycle::rescan() {
  rescan_needed_ = has_xen();
  if (!rescan_needed_) return;
  identity_.set_scan_up_to_date(false);
  const auto domain_list = hypervisor_->domains(domains_.ids());
  if (domain_list) {
    scan(*domain_list);
  } else {
    warn(Warning::kListFailed, fmt::format("cannot get the domain list from Xen: {}",
                                           std::strerror(domain_list.error())));
  }
}

void Lifecycle::refresh_handles() {
  const auto& known = domains_.state().domains;
  const auto is_guest = [this](const auto& entry) { return !domains_.is_permanent(entry.first); };
  if (!has_xen() || std::none_of(known.begin(), known.end(), is_guest)) return;
  const auto domain_list = hypervisor_->domains(domains_.ids());
  if (!domain_list) {
    warn(Warning::kListFailed, fmt::format("cannot list the domains to check their handles: {}",
                                           std::strerror(domain_list.error())));
    return;
  }
  for (const DomainInfo& info : *domain_list) {
    const Domain* domain = domains_.find(info.domid);
    if (domain == nullptr || !info.handle || domain->handle == *info.handle) continue;
    if (info.dying || domains_.is_permanent(info.domid) || dead_domains_.contains(info.domid))
      continue;
    // If the domid was reused, leave it to scan(), which the old domain's VIRQ_DOM_EXC triggers.
    identity_.refresh(info);
  }
}

void Lifecycle::refresh_handles_if_due() {
  constexpr std::int64_t kIntervalUs = 2'000'000;
  const std::int64_t now = clock_.monotonic_us();
  if (now < next_handle_check_us_) return;
  next_handle_check_us_ = now + kIntervalUs;
  refresh_handles();
}

void Lifecycle::retry() {
  if (!needs_retry() || journal_.failing()) return;
  retry_unattached();
  if (!cleanup_pending_) clean_up_batch();
  if (unknown_cleanup_pending_) clean_up_unknown_domains();
  if (rescan_needed_) rescan();
}

// --- dead domains ------------------------------------------------------------

Result<Progress, ErrorCode> Lifecycle::clean_nodes(DomId domid, std::string_view reason,
                                                   bool is_awaited) {
  if (!has_xen() || crashes_.is_abandoned(domid, Work::kCleanUp)) return Progress::kFinished;
  const bool has_space = accounts_.has_cleanup_space(journal_.bytes(), is_awaited);
  return crashes_.run(domid, Work::kCleanUp,
                      [&] { return cleaner_.clean(domid, reason, has_space); });
}

Result<void, ErrorCode> Lifecycle::destroy(DomId domid, std::string_view reason,
                                           Completes completes) {
  // F6: the domain must not receive the events of its own clean-up.
  Connection* const connection = connection_of(*domains_.find(domid));
  const bool had_events =
      connection != nullptr && std::exchange(connection->receives_events, false);
  // An earlier request for the domain must not be overtaken.
  const auto progress =
      admission_.awaits_cleanup(domid) ? Progress::kPartial : clean_nodes(domid, reason, true);
  if (had_events) connection->receives_events = true;
  if (!progress) return tl::unexpected(progress.error());
  if (*progress == Progress::kFinished) return remove_domain(domid, completes);
  mark_dead(domid, reason);
  cleanup_pending_ = true;
  blocking_domain_ = domid;
  return tl::unexpected(ErrorCode::kBusy);
}

Result<void, ErrorCode> Lifecycle::remove_domain(DomId domid, Completes completes) {
  const Domain& domain = *domains_.find(domid);
  Connection* const connection = connection_of(domain);
  for (const DomId id : domains_.stub_domains_for(domid)) {
    VXS_TRY(record_step(store::DomainTarget{.domid = id, .target = kDomIdInvalid}));
    apply_target(id);
  }
  // The history can attribute records to the domain only until its removal.
  if (connection != nullptr && !journal_.failing()) connections_.abandon_transactions(*connection);
  const bool was_introduced = domain.introduced;
  const auto dead = dead_domains_.find(domid);
  const bool is_destroyed = dead != dead_domains_.end() && dead->second == kReasonDestroyed;
  const auto live_handle = is_destroyed ? std::nullopt : std::optional(domain.handle);
  VXS_TRY(recorder_.record(store::DomainRemoved{.domid = domid}, completes));
  zombies_.note_release(domid, live_handle);
  crashes_.run(domid, Work::kServing, [&] {
    rings_.detach(domid);
    if (connection != nullptr) connections_.remove(*connection);
  });
  if (crashes_.is_abandoned(domid, Work::kCleanUp)) {
    observer_.error(
        fmt::format("cannot remove the nodes of dom{}: removing them crashed the daemon", domid));
  } else {
    crashes_.forget(domid);
  }
  dead_domains_.erase(domid);
  // Only a domain that was never attached in this process can have an inherited channel.
  if (unattached_domains_.erase(domid) != 0 || (was_introduced && connection == nullptr))
    drop_unclaimed_channels();
  admission_.end_cleanup(domid);
  shutdown_reasons_.erase(domid);
  if (was_introduced) {
    delivery_.fire_special("@releaseDomain");
    delivery_.fire_special("@releaseDomain", domid);
  }
  return {};
}

void Lifecycle::mark_dead(DomId domid, std::string_view reason) {
  rings_.detach(domid);  // a mapped page would keep the domain around as a zombie
  if (Connection* const connection = connection_of(*domains_.find(domid))) {
    admission_.take(*connection);
    // Discard the output now, even if the journal rejects the clean-up: it will never be read.
    connection->receives_events = false;
    connection->outbox.clear();
  }
  if (dead_domains_.emplace(domid, reason).second) next_cleanup_ = std::min(next_cleanup_, domid);
}

void Lifecycle::clean_up_batch() {
  // The node index may still be incomplete after a restart.
  cleanup_pending_ = !dead_domains_.empty();
  if (cleanup_pending_ && !cleaner_.build_index()) return;
  if (next_cleanup_ == 0) cleanup_needs_space_ = false;
  const std::uint64_t nodes = head_.tree().node_count();
  const std::uint64_t events = delivery_.fired_count();
  std::uint64_t work = 0;
  for (auto next = dead_domains_.lower_bound(next_cleanup_); next != dead_domains_.end();) {
    if (work + (nodes - head_.tree().node_count()) + (delivery_.fired_count() - events) >=
        kWorkPerBatch) {
      return;
    }
    const auto [domid, reason] = *next++;
    next_cleanup_ = static_cast<DomId>(domid + 1);
    const auto progress = clean_nodes(domid, reason, admission_.awaits_cleanup(domid));
    work += progress == Progress::kFinished ? 1 : kWorkPerBatch;
    if (progress == Progress::kNoSpace) cleanup_needs_space_ = true;
    if (progress && *progress != Progress::kFinished) continue;
    // A request that waits for the domain removes it, or reports the journal's error.
    if (admission_.end_cleanup(domid) && progress) continue;
    if (!progress || !remove_domain(domid, Completes::kStep)) {
      next_cleanup_ = 0;
      cleanup_pending_ = cleanup_needs_space_ = false;  // retry() resumes the clean-up
      return;
    }
  }
  next_cleanup_ = 0;
  cleanup_pending_ = !dead_domains_.empty() && !cleanup_needs_space_;
}

void Lifecycle::drop_unclaimed_channels() {
  std::set<DomId> kept = unattached_domains_;
  for (const auto& [domid, reason] : dead_domains_) kept.insert(domid);
  hypervisor_->drop_unclaimed(kept);
}

void Lifecycle::clean_up_dead_domains() {
  if (!has_xen()) return;
  for (const auto& [domid, reason] : dead_domains_) mark_dead(domid, reason);
  clean_up_batch();
  clean_up_unknown_domains();
}

void Lifecycle::clean_up_unknown_domains() {
  std::map<DomId, std::uint64_t> node_counts;
  for (const auto& [owner, account] : accounts_.all()) {
    const bool is_guest = owner.domid < kDomIdFirstReserved && !domains_.is_permanent(owner.domid);
    if (!is_guest || domains_.find(owner.domid) != nullptr) continue;
    if (crashes_.is_abandoned(owner.domid, Work::kCleanUp)) continue;
    const std::uint64_t count = account->usage(config::Quota::kNodes).used;
    if (count != 0) node_counts[owner.domid] += count;
  }
  unknown_cleanup_pending_ = false;
  for (const auto& [domid, count] : node_counts) {
    Result<Progress, ErrorCode> progress = Progress::kPartial;
    while (progress == Progress::kPartial) progress = clean_nodes(domid, "unknown domain", false);
    if (progress != Progress::kFinished) {
      unknown_cleanup_pending_ = true;
      continue;
    }
    observer_.warn(
        fmt::format("removed {} of dom{}: the domain is not in the recovered state, and "
                    "/local/domain/{}/vm does not match a running domain with this domid",
                    plural(count, "orphaned node"), domid, domid));
  }
}

// --- recovery after a restart ------------------------------------------------

void Lifecycle::recover(std::span<const DomainInfo> domain_list,
                        const AttachHostRing& attach_store_ring) {
  if (!has_xen()) {
    for (const DomId domid : domains_.ids()) {
      const Domain& domain = *domains_.find(domid);
      const bool is_xen_domain = domain.incarnation != 0 || domain.introduced;
      if (is_xen_domain) recorder_.force_record(store::DomainRemoved{.domid = domid});
    }
    return;
  }
  cleaner_.start_index();
  if (domains_.is_split()) {
    host_ring_attachers_[domains_.control_domid()] = [this] { return attach_control_ring(); };
    recover_host_ring(
        domains_.control_domid(),
        "guests cannot be introduced and quotas cannot be changed; check the port given "
        "with --event");
  }
  if (attach_store_ring) host_ring_attachers_[domains_.store_domid()] = attach_store_ring;
  recover_host_ring(domains_.store_domid(), "the store domain's own kernel cannot use Xenstore");

  for (const DomId domid : domains_.ids()) {
    if (domains_.served_from_startup(domid)) continue;
    const Domain& domain = *domains_.find(domid);
    const auto info =
        std::lower_bound(domain_list.begin(), domain_list.end(), domid,
                         [](const DomainInfo& entry, DomId id) { return entry.domid < id; });
    bool alive = info != domain_list.end() && info->domid == domid && !info->dying &&
                 (domain.incarnation != 0 || domains_.is_permanent(domid));
    if (alive) alive = domain.introduced ? restore_ring(domid) : identity_.confirm(*info);
    if (!alive) {
      observer_.info(fmt::format(
          "dom{} was destroyed or replaced while the daemon was down; cleaning up", domid));
      dead_domains_.emplace(domid, kReasonDestroyed);
    } else if (domain.shutdown_seen) {
      // The shutdown reason is not part of the recovered state. Assume a suspend, the only reason
      // after which the ring must be preserved.
      shutdown_reasons_[domid] = kShutdownSuspend;
    }
  }
  adopt_unknown_domains(domain_list);
  for (const DomId domid : domains_.ids()) apply_target(domid);
}

void Lifecycle::adopt_unknown_domains(std::span<const DomainInfo> domain_list) {
  const store::Tree tree = head_.tree();
  std::size_t count = 0;
  for (const DomainInfo& info : domain_list) {
    if (info.dying || domains_.is_permanent(info.domid) || domains_.find(info.domid) != nullptr) {
      continue;
    }
    const xen::ToolstackNodes nodes = xen::read_toolstack_nodes(tree, info.domid);
    const Incarnation incarnation = incarnation_from_domain_path(tree, info.domid);
    // An inherited event channel proves nothing here, because the tree may predate the domain.
    if (!info.handle || nodes.handle != info.handle || incarnation == 0) continue;
    if (rings_.was_replaced(info.domid, nodes.port)) continue;
    ++count;
    recorder_.force_record(store::DomainDiscovered{.domid = info.domid,
                                                   .incarnation = incarnation,
                                                   .handle = *info.handle,
                                                   .unique_id = info.unique_id});
    if (nodes.port == 0) continue;
    recorder_.force_record(store::DomainIntroduced{.domid = info.domid,
                                                   .incarnation = incarnation,
                                                   .connection = connections_.new_id(),
                                                   .gfn = nodes.gfn,
                                                   .remote_port = nodes.port,
                                                   .handle = *info.handle});
    if (!restore_ring(info.domid)) dead_domains_.emplace(info.domid, kReasonDestroyed);
  }
  if (count == 0) return;
  observer_.warn(fmt::format(
      "adopted {} missing from the recovered state (the journal may have been "
      "lost). Domains whose handle matches the tree keep their nodes and rings, but their watches "
      "and those of the host kernel are lost. To restore the watches, migrate, restore or reboot "
      "each guest, and reboot the host",
      plural(count, "running domain")));
}

Lifecycle::ReattachResult Lifecycle::reattach(DomId domid) {
  if (dead_domains_.contains(domid)) return ReattachResult::kDomainGone;
  const bool had_channel = rings_.is_connected(domid);
  const auto info = hypervisor_->domain(domid);
  if (!info) return ReattachResult::kNotYet;
  if (!*info || (*info)->dying || !identity_.confirm(**info)) return ReattachResult::kDomainGone;
  const Domain& domain = *domains_.find(domid);
  if (domain.remote_port == 0) return ReattachResult::kNotYet;
  auto bound_port = rings_.attach(domid, domain.remote_port, false);
  if (!bound_port) {
    // A guest that resets its event channels may reconnect to our end from another port.
    const Port new_port = hypervisor_->inherited_channel(domid).remote;
    if (new_port != 0 && new_port != domain.remote_port)
      bound_port = rings_.attach(domid, new_port, false);
  }
  // A missing port does not show that the domain is gone: a soft reset closes all ports.
  if (!bound_port) return ReattachResult::kNotYet;
  // From now on the mapped page counts as proof of identity. Check once more, because the domid may
  // have been reused between the identity check above and the mapping.
  const bool same_channel =
      had_channel && rings_.is_connected(domid) &&
      hypervisor_->inherited_channel(domid).state != InheritedChannel::State::kClosed;
  if (!same_channel) {
    const auto info_after_mapping = hypervisor_->domain(domid);
    if (info_after_mapping && *info_after_mapping &&
        ((*info_after_mapping)->handle != (*info)->handle ||
         (*info_after_mapping)->unique_id != (*info)->unique_id)) {
      rings_.detach(domid);
      return ReattachResult::kDomainGone;
    }
  }
  connect(domid, Rings::StartMode::kResumed);
  return ReattachResult::kYes;
}

bool Lifecycle::restore_ring(DomId domid) {
  const ReattachResult result = reattach(domid);
  if (result != ReattachResult::kNotYet) return result == ReattachResult::kYes;
  observer_.error(fmt::format(
      "cannot reattach the ring of dom{}, so it cannot use Xenstore; retrying every second. "
      "The toolstack can also introduce the domain again",
      domid));
  defer_attach(domid);
  return true;
}

void Lifecycle::defer_attach(DomId domid) {
  unattached_domains_.insert(domid);
  if (!domains_.find(domid)->introduced) return;  // a host ring that has never been served
  crashes_.run(responsible_domain(domid), Work::kSession, [&] {
    Connection& connection = open_connection(domid, Rings::StartMode::kResumed);
    connection.unattached = true;
    if (connections_.is_disabled_for_crashes(connection)) connections_.disable_ring(connection);
    rings_.buffer_output(domid, connection);
  });
}

bool Lifecycle::retry_attach(DomId domid) {
  if (const auto attacher = host_ring_attachers_.find(domid);
      attacher != host_ring_attachers_.end()) {
    const auto port = attacher->second();
    if (!port) return false;
    connect_host_ring(domid, *port);
    return true;
  }
  const ReattachResult result = reattach(domid);
  if (result == ReattachResult::kDomainGone) mark_dead(domid, kReasonDestroyed);
  return result == ReattachResult::kYes;
}

void Lifecycle::retry_unattached() {
  constexpr std::int64_t kRetryIntervalUs = 1'000'000;
  const std::int64_t now = clock_.monotonic_us();
  if (unattached_domains_.empty() || now < next_attach_us_) return;
  next_attach_us_ = now + kRetryIntervalUs;
  for (const DomId domid :
       std::vector<DomId>(unattached_domains_.begin(), unattached_domains_.end())) {
    // If the ring still cannot be attached, try again to buffer its output: a session slot may have
    // become free since the last attempt.
    if (!retry_attach(domid) && !dead_domains_.contains(domid)) defer_attach(domid);
  }
  drop_unclaimed_channels();
}

/// Attaches the control domain's ring on its last recorded port. If that fails, chooses the port as
/// INTRODUCE would.
HypervisorResult<Port> Lifecycle::attach_control_ring() {
  const DomId control = domains_.control_domid();
  const Domain& domain = *domains_.find(control);
  if (domain.introduced) {
    if (const auto port = rings_.attach(control, domain.remote_port, false)) return *port;
  }
  const auto port = rings_.attach(control, control_port_, true);
  if (!port) return tl::unexpected(port.error().code);
  return *port;
}

void Lifecycle::recover_host_ring(DomId domid, std::string_view consequence) {
  if (domains_.find(domid) == nullptr)
    recorder_.force_record(store::DomainDiscovered{.domid = domid});
  const auto attach = host_ring_attachers_.find(domid);
  if (attach == host_ring_attachers_.end()) return;
  const auto port = attach->second();
  if (port) {
    connect_host_ring(domid, *port);
    return;
  }
  observer_.error(
      fmt::format("cannot attach the ring of dom{}: {}; retrying every second. Until then, {}",
                  domid, std::strerror(port.error()), consequence));
  defer_attach(domid);
}

void Lifecycle::connect_host_ring(DomId domid, Port port) {
  const Domain& domain = *domains_.find(domid);
  if (!domain.introduced || domain.remote_port != port) {
    recorder_.force_record(store::DomainIntroduced{
        .domid = domid,
        .incarnation = domain.incarnation,
        .connection = domain.introduced ? domain.connection : connections_.new_id(),
        .gfn = domain.gfn,
        .remote_port = port,
        .handle = domain.handle});
  }
  connect(domid, Rings::StartMode::kResumed);
}

}  // namespace vxs::daemon
