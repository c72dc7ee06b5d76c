// Implements libxencall on top of the fake machine, for the hypercalls that vxenstored issues
// directly. The arguments are decoded with Xen's own headers, which tests vxenstored's definitions
// of the same structures.
extern "C" {
#include <xenctrl.h>

#include <xencall.h>
}

#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <map>
#include <memory>

#include "tests/fakexen/current_machine.hh"
#include "tests/fakexen/domains.hh"

struct xencall_handle {
  std::map<uintptr_t, size_t> buffers;  // address -> length
};

namespace {

constexpr size_t kPageBytes = 4096;

// Returns the sysctl interface version: FAKEXEN_SYSCTL (for example 0x16) if set, and otherwise
// that of the installed headers.
uint32_t sysctl_version() {
  const char* const version = std::getenv("FAKEXEN_SYSCTL");
  if (version == nullptr) return XEN_SYSCTL_INTERFACE_VERSION;
  return static_cast<uint32_t>(std::strtoul(version, nullptr, 0));
}

int fail(int error) {
  errno = error;
  return -1;
}

// Returns whether the range lies within a buffer that libxencall allocated. On real Xen, hypercalls
// that use any other memory fail intermittently.
bool is_hypercall_buffer(const xencall_handle& handle, uint64_t address, size_t size) {
  auto it = handle.buffers.upper_bound(address);
  if (it == handle.buffers.begin()) return false;
  const auto& [begin, length] = *--it;
  return address - begin + size <= length;
}

int list_domains(const xencall_handle& handle, xen_sysctl& call) {
  if (call.interface_version != sysctl_version()) return fail(EACCES);
  if (vxs::fakexen::current_domid() != 0 && std::getenv("FAKEXEN_PRIVILEGED") == nullptr) {
    return fail(EPERM);
  }
  if (call.cmd != XEN_SYSCTL_getdomaininfolist) return fail(ENOSYS);
  auto& list = call.u.getdomaininfolist;
  uint64_t buffer = 0;
  std::memcpy(&buffer, &list.buffer, sizeof buffer);
  if (!is_hypercall_buffer(handle, buffer, list.max_domains * sizeof(xc_domaininfo_t)))
    return fail(EFAULT);
  const int count = xc_domain_getinfolist(nullptr, list.first_domain, list.max_domains,
                                          reinterpret_cast<xc_domaininfo_t*>(buffer));
  if (count < 0) return -1;
  list.num_domains = static_cast<uint32_t>(count);
  return 0;
}

// XEN_DOMCTL_get_domain_state was added in Xen 4.21. It is defined here because the installed
// headers may be older.
constexpr uint32_t kGetDomainState = 90;
struct DomainStateReply {
  uint16_t state;  // bit mask: 1 = exists, 2 = shut down, 8 = dead
  uint16_t caps;
  uint32_t pad0;
  uint64_t unique_id;
};

int get_domain_state(xen_domctl& call) {
  if (sysctl_version() < 0x16 || call.interface_version != 0) return fail(EACCES);
  if (call.cmd != kGetDomainState) return fail(EACCES);   // version 0 is for stable operations only
  if (call.domain == DOMID_INVALID) return fail(ENOSYS);  // change notifications are not modelled
  const auto domain = vxs::fakexen::next_domain(call.domain);
  if (!domain || domain->domid != call.domain) return fail(ESRCH);
  DomainStateReply reply{};
  std::memcpy(&reply, call.u.pad, sizeof reply);
  if (reply.pad0 != 0) return fail(EINVAL);
  reply.state = static_cast<uint16_t>(1 | (domain->shutdown ? 2 : 0) | (domain->dying ? 8 : 0));
  // Xen's unique IDs are pseudo-random and use all 64 bits.
  reply.unique_id =
      ((uint64_t{domain->instance_id} << 16 | domain->domid) + 1) * 0x9E3779B97F4A7C15;
  std::memcpy(call.u.pad, &reply, sizeof reply);
  return 0;
}

}  // namespace

extern "C" {

xencall_handle* xencall_open(xentoollog_logger*, unsigned) {
  return std::make_unique<xencall_handle>().release();
}

int xencall_close(xencall_handle* handle) {
  const std::unique_ptr<xencall_handle> owned(handle);
  return 0;
}

void* xencall_alloc_buffer_pages(xencall_handle* handle, size_t pages) {
  void* const buffer = std::aligned_alloc(kPageBytes, pages * kPageBytes);
  if (buffer != nullptr) handle->buffers[reinterpret_cast<uintptr_t>(buffer)] = pages * kPageBytes;
  return buffer;
}

void xencall_free_buffer_pages(xencall_handle* handle, void* buffer, size_t) {
  handle->buffers.erase(reinterpret_cast<uintptr_t>(buffer));
  std::free(buffer);
}

int xencall1(xencall_handle* handle, unsigned operation, uint64_t argument) {
  if (operation == __HYPERVISOR_domctl) {
    if (!is_hypercall_buffer(*handle, argument, sizeof(xen_domctl))) return fail(EFAULT);
    return get_domain_state(*reinterpret_cast<xen_domctl*>(argument));
  }
  if (operation != __HYPERVISOR_sysctl) return fail(ENOSYS);
  if (!is_hypercall_buffer(*handle, argument, sizeof(xen_sysctl))) return fail(EFAULT);
  return list_domains(*handle, *reinterpret_cast<xen_sysctl*>(argument));
}

int xencall2(xencall_handle* handle, unsigned operation, uint64_t command, uint64_t argument) {
  if (operation != __HYPERVISOR_event_channel_op || command != EVTCHNOP_status) return fail(ENOSYS);
  if (!is_hypercall_buffer(*handle, argument, sizeof(evtchn_status_t))) return fail(EFAULT);
  return xc_evtchn_status(nullptr, reinterpret_cast<evtchn_status_t*>(argument));
}

}  // extern "C"
