#include "daemon/server/lifecycle/lifecycle.hh"

#include <fmt/format.h>

#include <algorithm>
#include <cstring>
#include <vector>

namespace vxs::daemon {

using protocol::ErrorCode;

namespace {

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

Lifecycle::Lifecycle(const Domains& domains, const store::Journal& journal, StateRecorder& recorder,
                     IdentityChecker& identity, IntroducedDomains& introduced,
                     DomainRemover& remover, Hypervisor* hypervisor, Clock& clock,
                     Observer& observer, CrashLedger& crashes)
    : domains_(domains),
      journal_(journal),
      recorder_(recorder),
      identity_(identity),
      introduced_(introduced),
      remover_(remover),
      hypervisor_(hypervisor),
      clock_(clock),
      observer_(observer),
      crashes_(crashes) {}

void Lifecycle::warn(Warning kind, std::string_view message) {
  const auto line =
      limiter_.filter(static_cast<std::uint64_t>(kind),
                      logging::RateLimiter::to_time_point(clock_.monotonic_us()), message);
  if (line) observer_.warn(*line);
}

// --- requests ----------------------------------------------------------------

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
    if (!remover_.is_dead(domid) && identity_.confirm(info)) return domain;
    // F8: the domid was reused. Remove the old instance first, so the new one inherits nothing.
    VXS_TRY(remover_.remove_predecessor(domid));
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
  VXS_TRY(recorder_.record(discovery, Completes::kStep));
  return domains_.find(info.domid);
}

Result<Incarnation, ErrorCode> Lifecycle::incarnation_of(DomId domid, VerifyIdentity verify) {
  if (domid >= kDomIdFirstReserved) return tl::unexpected(ErrorCode::kNoent);
  if (!has_xen() || domains_.is_permanent(domid)) return Incarnation{0};
  const auto domain = VXS_TRY(ensure_known(domid, verify));
  return domain->incarnation;
}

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
  if (!(*result)->introduced) return introduced_.introduce(domid, gfn, remote_port);

  const bool was_unattached = introduced_.unattached().contains(domid);
  VXS_TRY(introduced_.reintroduce(domid, gfn, remote_port));
  if (was_unattached && !introduced_.unattached().contains(domid))
    remover_.drop_unclaimed_channels();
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
        remover_.is_dead(domid)) {
      dead.push_back(domid);
      continue;
    }
    // The mapped page of an attached ring proves the identity of its domain.
    const bool attached = known.introduced && !introduced_.unattached().contains(domid);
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
  for (const DomId domid : dead) remover_.mark_dead(domid);
  identity_.set_scan_up_to_date(true);
  if (!dead.empty()) remover_.clean_up_batch();
  introduced_.record_shutdowns(changed);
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
    if (info.dying || domains_.is_permanent(info.domid) || remover_.is_dead(info.domid)) continue;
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

}  // namespace vxs::daemon
