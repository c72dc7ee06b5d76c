// The subset of libxenctrl that Xenstore daemons use: listing domains, querying the status of an
// event channel, and the foreign mapping through which oxenstored accesses a ring page.
extern "C" {
#include <xenctrl.h>
}

#include <algorithm>
#include <cerrno>
#include <cstring>

#include "tests/fakexen/current_machine.hh"
#include "tests/fakexen/domains.hh"

namespace {

using vxs::fakexen::current_domid;
using vxs::fakexen::current_machine;
using vxs::fakexen::Domain;
using vxs::fakexen::next_domains;

// Calls fill(domain, slot) for up to `max` domains with a domid >= `first`. Returns the number of
// slots filled.
template <typename Info, typename Fill>
int list_domains(uint32_t first, unsigned int max, Info* info, Fill fill) {
  vxs::fakexen::simulate_system_call();
  unsigned int count = 0;
  for (const Domain& domain : next_domains(first, max)) {
    info[count] = Info{};
    fill(domain, info[count]);
    ++count;
  }
  return static_cast<int>(count);
}

char handle_storage;

}  // namespace

extern "C" {

xc_interface* xc_interface_open(xentoollog_logger*, xentoollog_logger*, unsigned) {
  return reinterpret_cast<xc_interface*>(&handle_storage);
}

int xc_interface_close(xc_interface*) { return 0; }

#if XEN_DOMCTL_INTERFACE_VERSION < 0x16  // Xen 4.17 and earlier
int xc_domain_getinfo(xc_interface*, uint32_t first, unsigned int max, xc_dominfo_t* info) {
  const int count = list_domains(first, max, info, [](const Domain& domain, xc_dominfo_t& slot) {
    slot.domid = domain.domid;
    slot.dying = domain.dying ? 1 : 0;
    // This call reports a crash separately from other shutdowns; xc_domain_getinfolist() does not.
    const bool crashed = domain.shutdown && domain.reason == SHUTDOWN_crash;
    slot.crashed = crashed ? 1 : 0;
    slot.shutdown = domain.shutdown && !crashed ? 1 : 0;
    slot.running = domain.shutdown || domain.dying ? 0 : 1;
    slot.shutdown_reason = domain.reason;
    std::copy(domain.handle.begin(), domain.handle.end(), slot.handle);
  });
  if (count == 0 && max > 0) {
    errno = ESRCH;
    return -1;
  }
  return count;
}
#endif

int xc_domain_getinfolist(xc_interface*, uint32_t first, unsigned int max, xc_domaininfo_t* info) {
  return list_domains(first, max, info, [](const Domain& domain, xc_domaininfo_t& slot) {
    slot.domain = static_cast<domid_t>(domain.domid);
    if (domain.dying) slot.flags |= XEN_DOMINF_dying;
    if (domain.shutdown) {
      slot.flags |= XEN_DOMINF_shutdown | (domain.reason & XEN_DOMINF_shutdownmask)
                                              << XEN_DOMINF_shutdownshift;
    }
    if (!domain.dying && !domain.shutdown) slot.flags |= XEN_DOMINF_running;
    std::copy(domain.handle.begin(), domain.handle.end(), slot.handle);
  });
}

// Replaces xc_domain_getinfo() in Xen 4.18 and later. The 4.17 headers do not declare it.
int xc_domain_getinfo_single(xc_interface* handle, uint32_t domid, xc_domaininfo_t* info);
int xc_domain_getinfo_single(xc_interface* handle, uint32_t domid, xc_domaininfo_t* info) {
  if (xc_domain_getinfolist(handle, domid, 1, info) == 1 && info->domain == domid) return 0;
  errno = ESRCH;
  return -1;
}

int xc_evtchn_status(xc_interface*, xc_evtchn_status_t* status) {
  if (current_machine() == nullptr) {
    errno = ENOSYS;
    return -1;
  }
  const uint32_t domid = status->dom == DOMID_SELF ? current_domid() : status->dom;
  const auto found = current_machine()->port_status(domid, status->port);
  if (!found) {
    errno = found.error();
    return -1;
  }
  status->status = found->kind;
  status->vcpu = 0;
  const auto remote = static_cast<domid_t>(found->remote_domid);
  if (found->kind == vxs::fakexen::kUnbound) status->u.unbound.dom = remote;
  if (found->kind == vxs::fakexen::kVirq) status->u.virq = found->virq;
  if (found->kind == vxs::fakexen::kInterdomain) {
    status->u.interdomain.dom = remote;
    status->u.interdomain.port = found->remote_port;
  }
  return 0;
}

// oxenstored calls this on INTRODUCE, with the frame number from the request. It unmaps the page
// with munmap(), so the mapping is not tracked and does not keep a dying domain alive.
void* xc_map_foreign_range(xc_interface*, uint32_t domid, int size, int, unsigned long frame) {
  const bool is_ring_page = size == static_cast<int>(vxs::fakexen::kPageSize) &&
                            frame == vxs::fakexen::kStoreGfn && current_machine() != nullptr;
  const auto page =
      is_ring_page ? current_machine()->map_page(domid, false) : tl::unexpected(EINVAL);
  if (page) return *page;
  errno = page.error();
  return nullptr;
}

}  // extern "C"
