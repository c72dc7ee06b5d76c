// Implements libxencall on top of the fake machine, for the hypercalls that vxenstored issues
// directly. The arguments are decoded with Xen's own headers, which tests vxenstored's definitions
// of the same structures.
extern "C" {
#include <xenctrl.h>

#include <xencall.h>
}

#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <map>
#include <memory>
#include <string>
#include <string_view>

#include "tests/fakexen/current_machine.hh"
#include "tests/fakexen/domains.hh"

struct xencall_handle {
  std::map<uintptr_t, size_t> buffers;  // address -> length
};

namespace {

constexpr size_t kPageBytes = 4096;

using vxs::fakexen::current_domid;
using vxs::fakexen::current_machine;

// The differences between Xen releases.
struct Release {
  std::string_view name;
  uint32_t sysctl_version;
  uint32_t domctl_version;
  bool info_returns_next = false;  // for a missing domain, getdomaininfo returns the next one
  bool has_domain_state = false;
  bool hides_missing = false;  // only the control domain gets ESRCH; others get EPERM
};
constexpr Release kReleases[] = {
    {"4.16", 0x14, 0x14, true},
    {"4.17", 0x15, 0x15, true},
    {"4.18", 0x15, 0x16},
    {"4.19", 0x15, 0x17},
    {"4.20", 0x15, 0x17},
    {"4.21", 0x16, 0x17, false, true},
    {"4.22", 0x16, 0x18, false, true, true},
    {"future-sysctl", 0x70, 0x18, false, true, true},
    {"future", 0x70, 0x70, false, true, true},
};

// Returns the release named by FAKEXEN_RELEASE.
const Release& release() {
  const char* const variable = std::getenv("FAKEXEN_RELEASE");
  const char* const name = variable == nullptr ? "4.17" : variable;
  for (const Release& known : kReleases) {
    if (known.name == name) return known;
  }
  std::fprintf(stderr, "fakexen: unknown release '%s' in FAKEXEN_RELEASE\n", name);
  std::_Exit(2);
}

uint32_t store_domid() {
  return current_machine() == nullptr ? 0 : current_machine()->store_domid();
}

// Returns whether `domid` is the one in FAKEXEN_CONTROL_DOMID, or dom0 if that is unset.
bool is_control_domain(uint32_t domid) {
  const char* const variable = std::getenv("FAKEXEN_CONTROL_DOMID");
  return std::to_string(domid) == (variable == nullptr ? "0" : variable);
}

// Xen's XSM_PRIV and XSM_XS_PRIV, without FLASK.
bool in_control_domain() { return is_control_domain(current_domid()); }
bool may_query_domains() { return in_control_domain() || current_domid() == store_domid(); }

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
  if (call.interface_version != release().sysctl_version) return fail(EACCES);
  if (!in_control_domain()) return fail(EPERM);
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

int fail_for_missing_domain() {
  return fail(release().hides_missing && !in_control_domain() ? EPERM : ESRCH);
}

int get_domain_info(xen_domctl& call) {
  xc_domaininfo_t info{};
  const bool found = xc_domain_getinfolist(nullptr, call.domain, 1, &info) == 1 &&
                     (info.domain == call.domain || release().info_returns_next);
  if (!found) return fail_for_missing_domain();
  if (!may_query_domains()) return fail(EPERM);
  call.domain = info.domain;
  call.u.getdomaininfo = info;
  return 0;
}

// XEN_DOMCTL_get_domain_state was added in Xen 4.21. It is defined here because the installed
// headers may be older.
constexpr uint32_t kGetDomainState = 90;
struct DomainStateReply {
  uint16_t state;  // bit mask: 1 = exists, 2 = shut down, 8 = dead
  uint16_t caps;   // bit mask: 1 = control, 2 = hardware, 4 = Xenstore domain
  uint32_t pad0;
  uint64_t unique_id;
};

int get_domain_state(xen_domctl& call) {
  const auto find = [](uint32_t domid) {
    const auto domain = vxs::fakexen::next_domain(domid);
    return domain && domain->domid == domid ? domain : std::nullopt;
  };
  const bool takes_change = call.domain == DOMID_INVALID;
  if (!takes_change && !find(call.domain)) return fail_for_missing_domain();
  if (!may_query_domains()) return fail(EPERM);
  DomainStateReply reply{};
  std::memcpy(&reply, call.u.pad, sizeof reply);
  if (reply.pad0 != 0) return fail(EINVAL);
  if (takes_change) {
    if (current_domid() != store_domid()) return fail(EACCES);
    const auto changed =
        current_machine() == nullptr ? std::nullopt : current_machine()->take_changed_domain();
    if (!changed) return fail(ENOENT);
    call.domain = static_cast<domid_t>(*changed);
  }
  reply = {};  // a change can refer to a domain that no longer exists
  if (const auto domain = find(call.domain)) {
    reply.state = static_cast<uint16_t>(1 | (domain->shutdown ? 2 : 0) | (domain->dying ? 8 : 0));
    // An ordinary dom0 does not have the Xenstore capability.
    const uint32_t hardware =
        std::getenv("FAKEXEN_HARDWARE_DOMAIN") != nullptr ? current_domid() : 0;
    reply.caps = static_cast<uint16_t>(
        (is_control_domain(domain->domid) ? 1 : 0) | (domain->domid == hardware ? 2 : 0) |
        (domain->domid == store_domid() && domain->domid != 0 ? 4 : 0));
    // Xen's unique IDs are pseudo-random and use all 64 bits.
    reply.unique_id =
        ((uint64_t{domain->instance_id} << 16 | domain->domid) + 1) * 0x9E3779B97F4A7C15;
  } else if (!takes_change) {
    return fail_for_missing_domain();
  }
  std::memcpy(call.u.pad, &reply, sizeof reply);
  return 0;
}

int domctl(xen_domctl& call) {
  const bool is_stable = call.cmd == kGetDomainState && release().has_domain_state;
  if (call.interface_version != (is_stable ? 0 : release().domctl_version)) return fail(EACCES);
  if (is_stable) return get_domain_state(call);
  return call.cmd == XEN_DOMCTL_getdomaininfo ? get_domain_info(call) : fail(ENOSYS);
}

int alloc_unbound(evtchn_alloc_unbound_t& call) {
  const auto resolve = [](domid_t domid) { return domid == DOMID_SELF ? current_domid() : domid; };
  const auto port = current_machine()->alloc_unbound(resolve(call.dom), resolve(call.remote_dom));
  if (!port) return fail(port.error());
  call.port = *port;
  return 0;
}

int close_port(const evtchn_close_t& call) {
  const auto closed = current_machine()->close_port(current_domid(), call.port);
  return closed ? 0 : fail(closed.error());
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
    return domctl(*reinterpret_cast<xen_domctl*>(argument));
  }
  if (operation != __HYPERVISOR_sysctl) return fail(ENOSYS);
  if (!is_hypercall_buffer(*handle, argument, sizeof(xen_sysctl))) return fail(EFAULT);
  return list_domains(*handle, *reinterpret_cast<xen_sysctl*>(argument));
}

int xencall2(xencall_handle* handle, unsigned operation, uint64_t command, uint64_t argument) {
  if (operation != __HYPERVISOR_event_channel_op || current_machine() == nullptr)
    return fail(ENOSYS);
  // This is the largest of the three structures.
  if (!is_hypercall_buffer(*handle, argument, sizeof(evtchn_status_t))) return fail(EFAULT);
  switch (command) {
    case EVTCHNOP_status:
      return xc_evtchn_status(nullptr, reinterpret_cast<evtchn_status_t*>(argument));
    case EVTCHNOP_alloc_unbound:
      return alloc_unbound(*reinterpret_cast<evtchn_alloc_unbound_t*>(argument));
    case EVTCHNOP_close:
      return close_port(*reinterpret_cast<evtchn_close_t*>(argument));
    default:
      return fail(ENOSYS);
  }
}

}  // extern "C"
