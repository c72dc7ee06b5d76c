// Lifecycle methods that decide whether a running domain is the recorded domain or a new one that
// reuses its domid (F8). See docs/explanation/architecture.md, "Domain identity".
#include <fmt/format.h>

#include <algorithm>
#include <cstring>
#include <string>

#include "daemon/server/lifecycle/lifecycle.hh"
#include "daemon/server/server.hh"
#include "store/tree/toolstack_nodes.hh"

namespace vxs::daemon {

Lifecycle::Identity Lifecycle::identify(const Domain& domain, const DomainInfo& info) {
  // Xen does not free a domid while one of the domain's pages is mapped. An attached ring is
  // mapped, even if it is disabled.
  const Connection* const connection = connection_of(domain);
  if (connection != nullptr && !connection->unattached) return Identity::kSame;
  if (domain.unique_id != 0) {
    std::uint64_t unique_id = info.unique_id;
    if (unique_id == 0) {  // Xen's list of all domains does not include unique IDs
      const auto queried = hypervisor_->domain(info.domid);
      if (queried && *queried) unique_id = (*queried)->unique_id;
    }
    if (unique_id == domain.unique_id) return Identity::kSame;
    if (unique_id != 0) return Identity::kUniqueIdChanged;
  }
  if (domain.introduced) {
    // Destroying a domain closes its event channels.
    const auto channel = hypervisor_->inherited_channel(info.domid);
    if (channel.state == InheritedChannel::State::kConnected) return Identity::kSame;
    if (rings_.was_replaced(info.domid, domain.remote_port)) return Identity::kRingReplaced;
  }
  if (domain.handle == info.handle) return Identity::kSame;
  // Destroying a domain raises VIRQ_DOM_EXC, so no domid has been reused if none was raised since
  // the last scan. `info` was read before this check.
  const bool none_destroyed = scan_up_to_date_ && !rings_.domain_exception_pending();
  return none_destroyed ? Identity::kSame : Identity::kHandleChanged;
}

bool Lifecycle::confirm_identity(const DomainInfo& info) {
  const Domain& domain = *domains_.find(info.domid);
  std::string reason;
  switch (identify(domain, info)) {
    case Identity::kSame:
      record_identity(domain, info);
      return true;
    case Identity::kUniqueIdChanged:
      reason = fmt::format("its unique id is no longer {}", domain.unique_id);
      break;
    case Identity::kRingReplaced:
      reason = "its ring page and event channel are not the ones that were introduced";
      break;
    case Identity::kHandleChanged:
      reason = fmt::format(
          "its handle changed from {} to {}, and neither a mapped ring nor a bound event channel "
          "proves that it is the same domain",
          store::format_uuid(domain.handle), store::format_uuid(info.handle));
      break;
  }
  server_.observer().warn(
      fmt::format("dom{} is treated as a new domain: {}. Removing the nodes and permissions of "
                  "the previous domain with this domid",
                  info.domid, reason));
  return false;
}

void Lifecycle::record_identity(const Domain& domain, const DomainInfo& info) {
  const std::uint64_t unique_id = domain.unique_id != 0 ? domain.unique_id : info.unique_id;
  if (domain.handle != info.handle) {
    server_.observer().info(fmt::format("dom{} changed its handle from {} to {}", info.domid,
                                        store::format_uuid(domain.handle),
                                        store::format_uuid(info.handle)));
  } else if (unique_id == domain.unique_id) {
    return;
  }
  server_.force_record_state(store::DomainDiscovered{.domid = info.domid,
                                                     .incarnation = domain.incarnation,
                                                     .handle = info.handle,
                                                     .unique_id = unique_id});
}

void Lifecycle::refresh_handles() {
  const auto& known = domains_.state().domains;
  const auto is_guest = [this](const auto& entry) { return !domains_.is_permanent(entry.first); };
  if (!has_xen() || std::none_of(known.begin(), known.end(), is_guest)) return;
  const auto domain_list = hypervisor_->domains();
  if (!domain_list) {
    warn(Warning::kListFailed, fmt::format("cannot list the domains to check their handles: {}",
                                           std::strerror(domain_list.error())));
    return;
  }
  for (const DomainInfo& info : *domain_list) {
    const Domain* domain = domains_.find(info.domid);
    if (domain == nullptr || domain->handle == info.handle) continue;
    if (info.dying || domains_.is_permanent(info.domid) || dead_domains_.contains(info.domid))
      continue;
    // If the domid was reused, leave it to scan(), which the old domain's VIRQ_DOM_EXC triggers.
    if (identify(*domain, info) == Identity::kSame) record_identity(*domain, info);
  }
}

void Lifecycle::refresh_handles_if_due() {
  constexpr std::int64_t kIntervalUs = 2'000'000;
  const std::int64_t now = server_.clock().monotonic_us();
  if (now < next_handle_check_us_) return;
  next_handle_check_us_ = now + kIntervalUs;
  refresh_handles();
}

}  // namespace vxs::daemon
