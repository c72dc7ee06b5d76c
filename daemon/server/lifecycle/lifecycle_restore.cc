// Lifecycle methods for recovery after a restart: they resume the rings of the domains that are
// still running, and identify the domains that died.
#include <fmt/format.h>

#include <algorithm>
#include <cstring>
#include <utility>

#include "daemon/server/lifecycle/lifecycle.hh"
#include "daemon/server/server.hh"
#include "store/base/plural.hh"
#include "store/tree/toolstack_nodes.hh"

namespace vxs::daemon {
namespace {

/// Returns the incarnation of `domid` in the permission list of /local/domain/<domid>, or 0 if
/// there is none. Toolstacks list the domain there as either the owner or a reader.
Incarnation incarnation_from_domain_path(const store::Tree& tree, DomId domid) {
  const store::Node* const domain_node = tree.find(fmt::format("/local/domain/{}", domid));
  if (domain_node == nullptr) return 0;
  for (const auto& entry : domain_node->perms()->entries()) {
    if (entry.domid == domid && entry.incarnation != kIncarnationStale) return entry.incarnation;
  }
  return 0;
}

}  // namespace

void Lifecycle::recover(std::span<const DomainInfo> domain_list,
                        const AttachHostRing& attach_store_ring) {
  if (!has_xen()) {
    for (const DomId domid : domains_.ids()) {
      const Domain& domain = *domains_.find(domid);
      const bool is_xen_domain = domain.incarnation != 0 || domain.introduced;
      if (is_xen_domain) server_.force_record_state(store::DomainRemoved{.domid = domid});
    }
    return;
  }
  nodes_.start_build(server_.head().tree());
  if (!domains_.sockets_privileged()) {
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
    if (alive) alive = domain.introduced ? restore_ring(domid) : confirm_identity(*info);
    if (!alive) {
      server_.observer().info(fmt::format(
          "dom{} was destroyed or replaced while the daemon was down; cleaning up", domid));
      dead_domains_.insert(domid);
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
  const store::Tree tree = server_.head().tree();
  std::size_t count = 0;
  for (const DomainInfo& info : domain_list) {
    if (info.dying || domains_.is_permanent(info.domid) || domains_.find(info.domid) != nullptr) {
      continue;
    }
    const store::ToolstackNodes nodes = store::read_toolstack_nodes(tree, info.domid);
    const Incarnation incarnation = incarnation_from_domain_path(tree, info.domid);
    // An inherited event channel proves nothing here, because the tree may predate the domain.
    if (nodes.handle != info.handle || incarnation == 0) continue;
    if (rings_.was_replaced(info.domid, nodes.port)) continue;
    ++count;
    server_.force_record_state(store::DomainDiscovered{.domid = info.domid,
                                                       .incarnation = incarnation,
                                                       .handle = info.handle,
                                                       .unique_id = info.unique_id});
    if (nodes.port == 0) continue;
    server_.force_record_state(store::DomainIntroduced{.domid = info.domid,
                                                       .incarnation = incarnation,
                                                       .connection = server_.new_connection_id(),
                                                       .gfn = nodes.gfn,
                                                       .remote_port = nodes.port,
                                                       .handle = info.handle});
    if (!restore_ring(info.domid)) dead_domains_.insert(info.domid);
  }
  if (count == 0) return;
  server_.observer().warn(fmt::format(
      "adopted {} missing from the recovered state (the journal may have been "
      "lost). Domains whose handle matches the tree keep their nodes and rings, but their watches "
      "and those of the host kernel are lost. To restore the watches, migrate, restore or reboot "
      "each guest, and reboot the host",
      plural(count, "running domain")));
}

const NodeIndex& Lifecycle::nodes() {
  nodes_.finish(server_.head().tree());
  return nodes_;
}

bool Lifecycle::build_index() {
  // Each call takes a few milliseconds. The batch grows with the tree, so that the whole index is
  // built within a minute.
  constexpr std::size_t kMinBatchSize = 4096;
  constexpr std::size_t kTargetBatches = 64;
  const store::Tree& head = server_.head().tree();
  return nodes_.complete() ||
         nodes_.build(head, std::max(kMinBatchSize, head.node_count() / kTargetBatches));
}

Lifecycle::ReattachResult Lifecycle::reattach(DomId domid) {
  if (dead_domains_.contains(domid)) return ReattachResult::kDomainGone;
  const bool had_channel = rings_.is_connected(domid);
  const auto info = hypervisor_->domain(domid);
  if (!info) return ReattachResult::kNotYet;
  if (!*info || (*info)->dying || !confirm_identity(**info)) return ReattachResult::kDomainGone;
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
  server_.observer().error(fmt::format(
      "cannot reattach the ring of dom{}, so it cannot use Xenstore; retrying every second. "
      "The toolstack can also introduce the domain again",
      domid));
  defer_attach(domid);
  return true;
}

void Lifecycle::defer_attach(DomId domid) {
  unattached_domains_.insert(domid);
  if (!domains_.find(domid)->introduced) return;  // a host ring that has never been served
  Connection& connection = open_connection(domid, Rings::StartMode::kResumed);
  connection.unattached = true;
  rings_.buffer_output(domid, connection);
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
  if (result == ReattachResult::kDomainGone) mark_dead(domid);
  return result == ReattachResult::kYes;
}

void Lifecycle::retry_unattached() {
  constexpr std::int64_t kRetryIntervalUs = 1'000'000;
  const std::int64_t now = server_.clock().monotonic_us();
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
  const auto port = rings_.attach(control, options_.control_port, true);
  if (!port) return tl::unexpected(port.error().code);
  return *port;
}

void Lifecycle::recover_host_ring(DomId domid, std::string_view consequence) {
  if (domains_.find(domid) == nullptr)
    server_.force_record_state(store::DomainDiscovered{.domid = domid});
  const auto attach = host_ring_attachers_.find(domid);
  if (attach == host_ring_attachers_.end()) return;
  const auto port = attach->second();
  if (port) {
    connect_host_ring(domid, *port);
    return;
  }
  server_.observer().error(
      fmt::format("cannot attach the ring of dom{}: {}; retrying every second. Until then, {}",
                  domid, std::strerror(port.error()), consequence));
  defer_attach(domid);
}

void Lifecycle::connect_host_ring(DomId domid, Port port) {
  const Domain& domain = *domains_.find(domid);
  if (!domain.introduced || domain.remote_port != port) {
    server_.force_record_state(store::DomainIntroduced{
        .domid = domid,
        .incarnation = domain.incarnation,
        .connection = domain.introduced ? domain.connection : server_.new_connection_id(),
        .gfn = domain.gfn,
        .remote_port = port,
        .handle = domain.handle});
  }
  connect(domid, Rings::StartMode::kResumed);
}

}  // namespace vxs::daemon
