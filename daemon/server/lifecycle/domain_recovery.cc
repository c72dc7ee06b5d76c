#include "daemon/server/lifecycle/domain_recovery.hh"

#include <fmt/format.h>

#include <algorithm>
#include <cstring>
#include <set>

#include "store/base/plural.hh"
#include "store/xen/paths.hh"
#include "store/xen/toolstack_nodes.hh"

namespace vxs::daemon {

namespace {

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

}  // namespace

DomainRecovery::DomainRecovery(const Domains& domains, StateRecorder& recorder,
                               IdentityChecker& identity, IntroducedDomains& introduced,
                               DomainRemover& remover, Hypervisor* hypervisor, Rings& rings,
                               Observer& observer, Port control_port)
    : domains_(domains),
      recorder_(recorder),
      identity_(identity),
      introduced_(introduced),
      remover_(remover),
      hypervisor_(hypervisor),
      rings_(rings),
      observer_(observer),
      control_port_(control_port) {}

void DomainRecovery::recover(const store::Tree& tree, std::span<const DomainInfo> domain_list,
                             const AttachHostRing& attach_store_ring) {
  if (hypervisor_ == nullptr) {
    for (const DomId domid : domains_.ids()) {
      const Domain& domain = *domains_.find(domid);
      const bool is_xen_domain = domain.incarnation != 0 || domain.introduced;
      if (is_xen_domain) recorder_.force_record(store::DomainRemoved{.domid = domid});
    }
    return;
  }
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
      remover_.mark_dead_at_restart(domid);
    } else if (domain.shutdown_seen) {
      introduced_.assume_suspended(domid);
    }
  }
  adopt_unknown_domains(tree, domain_list);
  for (const DomId domid : domains_.ids()) introduced_.apply_target(domid);
}

void DomainRecovery::adopt_unknown_domains(const store::Tree& tree,
                                           std::span<const DomainInfo> domain_list) {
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
    // Hypervisor::domains() may omit the unique ID, which identifies a domain that has no ring.
    const DomainInfo details = hypervisor_->domain(info.domid).value_or(info).value_or(info);
    recorder_.force_record(store::DomainDiscovered{.domid = info.domid,
                                                   .incarnation = incarnation,
                                                   .handle = *info.handle,
                                                   .unique_id = details.unique_id});
    if (nodes.port == 0) continue;
    recorder_.force_record(introduced_.make_introduction(info.domid, nodes.gfn, nodes.port));
    if (!restore_ring(info.domid)) remover_.mark_dead_at_restart(info.domid);
  }
  if (count == 0) return;
  observer_.warn(fmt::format(
      "adopted {} missing from the recovered state (the journal may have been "
      "lost). Domains whose handle matches the tree keep their nodes and rings, but their watches "
      "and those of the host kernel are lost. To restore the watches, migrate, restore or reboot "
      "each guest, and reboot the host",
      plural(count, "running domain")));
}

DomainRecovery::ReattachResult DomainRecovery::reattach(DomId domid) {
  if (remover_.is_dead(domid)) return ReattachResult::kDomainGone;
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
  introduced_.connect(domid, Rings::StartMode::kResumed);
  return ReattachResult::kYes;
}

bool DomainRecovery::restore_ring(DomId domid) {
  const ReattachResult result = reattach(domid);
  if (result != ReattachResult::kNotYet) return result == ReattachResult::kYes;
  observer_.error(fmt::format(
      "cannot reattach the ring of dom{}, so it cannot use Xenstore; retrying every second. "
      "The toolstack can also introduce the domain again",
      domid));
  introduced_.defer_attach(domid);
  return true;
}

bool DomainRecovery::retry_attach(DomId domid) {
  if (const auto attacher = host_ring_attachers_.find(domid);
      attacher != host_ring_attachers_.end()) {
    const auto port = attacher->second();
    if (!port) return false;
    connect_host_ring(domid, *port);
    return true;
  }
  const ReattachResult result = reattach(domid);
  if (result == ReattachResult::kDomainGone) remover_.mark_dead(domid);
  return result == ReattachResult::kYes;
}

void DomainRecovery::retry_unattached(std::int64_t now_us) {
  constexpr std::int64_t kRetryIntervalUs = 1'000'000;
  if (introduced_.unattached().empty() || now_us < next_attach_us_) return;
  next_attach_us_ = now_us + kRetryIntervalUs;
  for (const DomId domid : std::set<DomId>(introduced_.unattached())) {
    // If the ring still cannot be attached, try again to buffer its output: a session slot may have
    // become free since the last attempt.
    if (!retry_attach(domid) && !remover_.is_dead(domid)) introduced_.defer_attach(domid);
  }
  remover_.drop_unclaimed_channels();
}

/// Attaches the control domain's ring on its last recorded port. If that fails, chooses the port as
/// INTRODUCE would.
HypervisorResult<Port> DomainRecovery::attach_control_ring() {
  const DomId control = domains_.control_domid();
  const Domain& domain = *domains_.find(control);
  if (domain.introduced) {
    if (const auto port = rings_.attach(control, domain.remote_port, false)) return *port;
  }
  const auto port = rings_.attach(control, control_port_, true);
  if (!port) return tl::unexpected(port.error().code);
  return *port;
}

void DomainRecovery::recover_host_ring(DomId domid, std::string_view consequence) {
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
  introduced_.defer_attach(domid);
}

void DomainRecovery::connect_host_ring(DomId domid, Port port) {
  const Domain& domain = *domains_.find(domid);
  if (!domain.introduced || domain.remote_port != port) {
    recorder_.force_record(introduced_.make_introduction(domid, domain.gfn, port));
  }
  introduced_.connect(domid, Rings::StartMode::kResumed);
}

}  // namespace vxs::daemon
