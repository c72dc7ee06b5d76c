#include "daemon/server/lifecycle/identity_checker.hh"

#include <fmt/format.h>

#include <string>

#include "store/xen/uuid.hh"

namespace vxs::daemon {

IdentityChecker::IdentityChecker(const Domains& domains, const Connections& connections,
                                 StateRecorder& recorder, Hypervisor* hypervisor, Rings& rings,
                                 Observer& observer)
    : domains_(domains),
      connections_(connections),
      recorder_(recorder),
      hypervisor_(hypervisor),
      rings_(rings),
      observer_(observer) {}

IdentityChecker::Identity IdentityChecker::identify(const Domain& domain, const DomainInfo& info) {
  // Xen does not free a domid while one of the domain's pages is mapped. An attached ring is
  // mapped, even if it is disabled.
  const Connection* const connection =
      domain.introduced ? find_connection(connections_, domain.connection) : nullptr;
  if (connection != nullptr && !connection->unattached) return Identity::kSame;
  if (domain.unique_id != 0) {
    std::uint64_t unique_id = info.unique_id;
    if (unique_id == 0) {  // Hypervisor::domains() may omit unique IDs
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
  if (info.handle && domain.handle == *info.handle) return Identity::kSame;
  // Destroying a domain raises VIRQ_DOM_EXC, so no domid has been reused if none was raised since
  // the last scan. `info` was read before this check.
  const bool none_destroyed = scan_up_to_date_ && !rings_.domain_exception_pending();
  return none_destroyed ? Identity::kSame : Identity::kUnproven;
}

bool IdentityChecker::confirm(const DomainInfo& info) {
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
    case Identity::kUnproven:
      reason = info.handle
                   ? fmt::format("its handle changed from {} to {}",
                                 xen::format_uuid(domain.handle), xen::format_uuid(*info.handle))
                   : "its unique id was not recorded, Xen does not report its handle";
      reason +=
          ", and neither a mapped ring nor a bound event channel proves that it is the same domain";
      break;
  }
  observer_.warn(
      fmt::format("dom{} is treated as a new domain: {}. Removing the nodes and permissions of "
                  "the previous domain with this domid",
                  info.domid, reason));
  return false;
}

void IdentityChecker::refresh(const DomainInfo& info) {
  const Domain& domain = *domains_.find(info.domid);
  if (identify(domain, info) == Identity::kSame) record_identity(domain, info);
}

void IdentityChecker::record_identity(const Domain& domain, const DomainInfo& info) {
  const std::uint64_t unique_id = domain.unique_id != 0 ? domain.unique_id : info.unique_id;
  const DomainHandle handle = info.handle.value_or(domain.handle);
  if (domain.handle != handle) {
    observer_.info(fmt::format("dom{} changed its handle from {} to {}", info.domid,
                               xen::format_uuid(domain.handle), xen::format_uuid(handle)));
  } else if (unique_id == domain.unique_id) {
    return;
  }
  recorder_.force_record(store::DomainDiscovered{.domid = info.domid,
                                                 .incarnation = domain.incarnation,
                                                 .handle = handle,
                                                 .unique_id = unique_id});
}

}  // namespace vxs::daemon
