#include "daemon/xen/domain_list.hh"

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstddef>
#include <cstring>
#include <string>

#include "store/base/result.hh"

extern "C" {
#include <xen/event_channel.h>
#include <xencall.h>
}

namespace vxs::daemon {
namespace {

// Hypercall numbers. They are defined here because Xen's header maps event_channel_op to the legacy
// number unless a recent interface version is requested.
constexpr unsigned kEventChannelCall = 32;
constexpr unsigned kSysctlCall = 35;
constexpr unsigned kDomctlCall = 36;

// The supported interface versions. Xen rejects any version other than its own with EACCES. The
// operations used here are identical in all of them.
constexpr std::array<std::uint32_t, 2> kSysctlVersions = {
    0x15,  // Xen 4.17 to 4.20
    0x16,  // Xen 4.21 and 4.22
};
constexpr std::array<std::uint32_t, 4> kDomctlVersions = {
    0x15,  // Xen 4.17
    0x16,  // Xen 4.18
    0x17,  // Xen 4.19 to 4.21
    0x18,  // Xen 4.22
};

/// The layout of getdomaininfo in Xen's domctl.h. That header is not included, because it describes
/// only the Xen release that is installed on the build machine.
struct DomainRecord {
  std::uint16_t domid;
  std::uint16_t padding;
  std::uint32_t flags;
  std::array<std::uint64_t, 7> pages_and_time;
  std::array<std::uint32_t, 3> vcpus_and_label;
  DomainHandle handle;
  std::uint32_t cpu_pool;
  std::uint64_t address_bits;
#if defined(__aarch64__)
  std::array<std::uint64_t, 2> arch_config;
#else
  std::uint64_t arch_config;
#endif
};
static_assert(offsetof(DomainRecord, handle) == 76);
#if defined(__aarch64__)
static_assert(sizeof(DomainRecord) == 120);
#else
static_assert(sizeof(DomainRecord) == 112);
#endif

constexpr std::uint32_t kDying = 1U << 0U;
constexpr std::uint32_t kShutdown = 1U << 2U;
constexpr unsigned kReasonShift = 16;

/// The layout of getdomaininfolist in Xen's sysctl.h.
struct ListRequest {
  std::uint32_t command = 6;
  std::uint32_t version = 0;
  std::uint16_t first = 0;
  std::uint16_t padding = 0;
  std::uint32_t capacity = 0;  ///< size of the buffer, in records
  std::uint64_t records = 0;   ///< address of the buffer
  std::uint32_t found = 0;     ///< output: the number of records returned
};
static_assert(offsetof(ListRequest, records) == 16 && offsetof(ListRequest, found) == 24);

/// XEN_DOMCTL_getdomaininfo (Xen's domctl.h).
struct InfoRequest {
  std::uint32_t command = 5;
  std::uint32_t version = 0;
  std::uint16_t domid = 0;
  std::array<std::uint16_t, 3> padding{};
  DomainRecord record{};
};
static_assert(offsetof(InfoRequest, domid) == 8 && offsetof(InfoRequest, record) == 16);

/// XEN_DOMCTL_get_domain_state (Xen's domctl.h, since 4.21). It is a stable operation, with
/// interface version 0, so an older Xen rejects it with EACCES before it reads the command.
///
/// With DOMID_INVALID, it returns a domain whose state has changed and clears that change. The
/// daemon never uses this form: it would lose the change if it crashed before recording it.
struct StateRequest {
  std::uint32_t command = 90;
  std::uint32_t version = 0;
  std::uint16_t domid = 0;
  std::array<std::uint16_t, 3> padding{};
  std::uint16_t state = 0;
  std::uint16_t capabilities = 0;
  std::uint32_t must_be_zero = 0;
  std::uint64_t unique_id = 0;
};
static_assert(offsetof(StateRequest, domid) == 8 && offsetof(StateRequest, state) == 16 &&
              offsetof(StateRequest, unique_id) == 24 && sizeof(StateRequest) == 32);

constexpr std::uint16_t kStateShutdown = 1U << 1U;
/// Corresponds to kDying. Xen raises VIRQ_DOM_EXC in this state, not in the preceding DYING state.
constexpr std::uint16_t kStateDead = 1U << 3U;
constexpr std::uint16_t kCapabilityControl = 1U << 0U;

/// The maximum number of ports per domain (the limit of the FIFO ABI).
constexpr Port kMaxPorts = 1U << 17;

/// The number of domains requested per hypercall.
constexpr std::uint32_t kDomainsPerCall = 256;

// The hypercall buffer is allocated by libxencall. It has one page for the request, because Xen's
// structure is larger than the part defined here, followed by the pages for the results.
constexpr std::size_t kPage = 4096;
constexpr std::size_t kPages = 1 + (kDomainsPerCall * sizeof(DomainRecord) + kPage - 1) / kPage;

/// Fills in `info` in place, because find_all() does this for every domain on each VIRQ_DOM_EXC.
void describe(const DomainRecord& record, DomainInfo& info) {
  info.domid = record.domid;
  info.handle = record.handle;
  info.shutdown = (record.flags & kShutdown) != 0;
  info.shutdown_reason = static_cast<std::uint8_t>(record.flags >> kReasonShift);
  info.dying = (record.flags & kDying) != 0;
}

/// Returns whether a failed domctl means that the domain does not exist, provided that the same
/// operation has succeeded for the local domain. Since Xen 4.22, only the control domain gets
/// ESRCH.
bool is_missing_domain(int code) { return code == ESRCH || code == EPERM; }

}  // namespace

struct DomainList::Hypercalls {
  xencall_handle* handle = nullptr;
  std::byte* memory = nullptr;  // kPages pages
  // Each version is set only if Xen accepts it and permits the operation.
  std::optional<std::uint32_t> sysctl_version{};
  std::optional<std::uint32_t> domctl_version{};
  bool has_domain_state = false;

  /// Issues a sysctl or a domctl, and returns the request as Xen has updated it.
  template <class Request>
  [[nodiscard]] HypervisorResult<Request> control(unsigned call, Request request) const {
    std::memset(memory, 0, kPage);
    std::memcpy(memory, &request, sizeof request);
    if (xencall1(handle, call, reinterpret_cast<std::uintptr_t>(memory)) != 0) {
      return tl::unexpected(errno);
    }
    std::memcpy(&request, memory, sizeof request);
    return request;
  }

  /// Like control(), for an event channel operation.
  template <class Request>
  [[nodiscard]] HypervisorResult<Request> event_operation(unsigned operation,
                                                          Request request) const {
    std::memcpy(memory, &request, sizeof request);
    if (xencall2(handle, kEventChannelCall, operation, reinterpret_cast<std::uintptr_t>(memory)) !=
        0) {
      return tl::unexpected(errno);
    }
    std::memcpy(&request, memory, sizeof request);
    return request;
  }

  /// Returns up to `capacity` domains in ascending order of domid, starting at `first`. The next
  /// call overwrites them.
  [[nodiscard]] HypervisorResult<std::span<const DomainRecord>> list(std::uint32_t version,
                                                                     DomId first,
                                                                     std::uint32_t capacity) const {
    ListRequest request{.version = version, .first = first, .capacity = capacity};
    request.records = reinterpret_cast<std::uintptr_t>(memory + kPage);
    request = VXS_TRY(control(kSysctlCall, request));
    return std::span(reinterpret_cast<const DomainRecord*>(memory + kPage),
                     std::min(request.found, capacity));
  }

  /// Queries a domain with a versioned operation. REQUIRES: one of the versions is set.
  [[nodiscard]] HypervisorResult<std::optional<DomainInfo>> info(DomId domid) const {
    DomainRecord record{};
    if (sysctl_version) {
      const auto records = VXS_TRY(list(*sysctl_version, domid, 1));
      if (records.empty()) return std::nullopt;
      record = records.front();
    } else {
      const auto reply =
          control(kDomctlCall, InfoRequest{.version = domctl_version.value_or(0), .domid = domid});
      if (!reply && is_missing_domain(reply.error())) return std::nullopt;
      if (!reply) return tl::unexpected(reply.error());
      record = reply->record;
    }
    // For a missing domain, the sysctl and the domctl of Xen 4.17 return the next one.
    if (record.domid != domid) return std::nullopt;
    DomainInfo found;
    describe(record, found);
    return found;
  }

  /// Queries a domain with the stable operation. REQUIRES: `domid` is not reserved.
  [[nodiscard]] HypervisorResult<std::optional<DomainInfo>> state(DomId domid) const {
    const auto reply = control(kDomctlCall, StateRequest{.domid = domid});
    if (!reply && is_missing_domain(reply.error())) return std::nullopt;
    if (!reply) return tl::unexpected(reply.error());
    return DomainInfo{.domid = domid,
                      .unique_id = reply->unique_id,
                      .shutdown = (reply->state & kStateShutdown) != 0,
                      .dying = (reply->state & kStateDead) != 0};
  }

  [[nodiscard]] HypervisorResult<evtchn_status_t> status(Port port) const {
    evtchn_status_t status{};
    status.dom = DOMID_SELF;
    status.port = port;
    return event_operation(EVTCHNOP_status, status);
  }

  /// Xen has no query for this. It replaces DOMID_SELF with the real domid in a new port, though.
  [[nodiscard]] HypervisorResult<DomId> local_domid() const {
    const evtchn_alloc_unbound_t loopback{.dom = DOMID_SELF, .remote_dom = DOMID_SELF, .port = 0};
    const auto allocated = VXS_TRY(event_operation(EVTCHNOP_alloc_unbound, loopback));
    const auto port_status = status(allocated.port);
    (void)event_operation(EVTCHNOP_close, evtchn_close_t{.port = allocated.port});
    if (!port_status) return tl::unexpected(port_status.error());
    return port_status->u.unbound.dom;
  }

  /// Finds the available operations. If there is none, returns the most specific errno.
  [[nodiscard]] HypervisorResult<void> negotiate() {
    int error = EACCES;
    const auto succeeded = [&error](const auto& result) {
      if (!result && result.error() != EACCES) error = result.error();
      return result.has_value();
    };
    // The domctls are tried on a domain that exists. Not every host has a dom0.
    DomId existing = 0;
    for (const std::uint32_t version : kSysctlVersions) {
      const auto records = list(version, 0, 1);
      if (!succeeded(records)) continue;
      sysctl_version = version;
      if (!records->empty()) existing = records->front().domid;
      break;
    }
    if (!sysctl_version) {
      existing = local_domid().value_or(0);
      for (const std::uint32_t version : kDomctlVersions) {
        if (succeeded(control(kDomctlCall, InfoRequest{.version = version, .domid = existing})))
          domctl_version = version;
      }
    }
    has_domain_state = succeeded(control(kDomctlCall, StateRequest{.domid = existing}));
    if (sysctl_version || domctl_version || has_domain_state) return {};
    return tl::unexpected(error);
  }
};

void DomainList::CloseHypercalls::operator()(Hypercalls* hypercalls) const noexcept {
  const std::unique_ptr<Hypercalls> owned(hypercalls);
  if (owned->memory != nullptr) xencall_free_buffer_pages(owned->handle, owned->memory, kPages);
  (void)xencall_close(owned->handle);
}

Result<DomainList> DomainList::open() {
  xencall_handle* const handle = xencall_open(nullptr, 0);
  if (handle == nullptr) return os_error("cannot open the Xen hypercall device", errno);
  std::unique_ptr<Hypercalls, CloseHypercalls> hypercalls(
      std::make_unique<Hypercalls>(Hypercalls{.handle = handle}).release());
  hypercalls->memory = static_cast<std::byte*>(xencall_alloc_buffer_pages(handle, kPages));
  if (hypercalls->memory == nullptr)
    return os_error("cannot allocate a Xen hypercall buffer", errno);
  const auto negotiated = hypercalls->negotiate();
  if (negotiated) return DomainList(std::move(hypercalls));
  auto error = os_error("cannot query Xen domains", negotiated.error());
  if (negotiated.error() == EPERM) {
    error.value().hint =
        "run the daemon in dom0, or in a Xenstore domain created by init-xenstore-domain";
  } else if (negotiated.error() == EACCES) {
    error.value().hint =
        "Xen is older than 4.17, or its FLASK policy denies getdomaininfo and "
        "get_domain_state to this domain";
  }
  return error;
}

bool DomainList::reports_handles() const noexcept {
  return hypercalls_->sysctl_version || hypercalls_->domctl_version;
}

HypervisorResult<DomId> DomainList::local_domid() const { return hypercalls_->local_domid(); }

std::optional<DomId> DomainList::find_control_domain() const {
  if (!hypercalls_->has_domain_state) return DomId{0};
  std::optional<DomId> assumed;
  for (DomId domid = 0; domid < kDomIdFirstReserved; ++domid) {
    const auto reply = hypercalls_->control(kDomctlCall, StateRequest{.domid = domid});
    if (reply && (reply->capabilities & kCapabilityControl) != 0 &&
        (reply->state & kStateDead) == 0)
      return domid;
    // A FLASK policy may deny the query for some domains.
    if (!reply && domid == 0 && !is_missing_domain(reply.error())) assumed = domid;
  }
  return assumed;
}

HypervisorResult<std::optional<DomainInfo>> DomainList::find(DomId domid) const {
  if (domid >= kDomIdFirstReserved) return std::nullopt;
  if (!reports_handles()) return hypercalls_->state(domid);
  auto info = VXS_TRY(hypercalls_->info(domid));
  if (info && hypercalls_->has_domain_state) {
    // Read the unique ID last, so that it identifies the new domain if the domid is reused between
    // the two hypercalls.
    const auto state = hypercalls_->state(domid).value_or(std::nullopt);
    if (state) info->unique_id = state->unique_id;
  }
  return info;
}

HypervisorResult<std::vector<DomainInfo>> DomainList::find_all(
    std::span<const DomId> domids) const {
  std::vector<DomainInfo> domains;
  domains.reserve(domids.size());
  const std::optional<std::uint32_t> version = hypercalls_->sysctl_version;
  if (!version) {
    for (const DomId domid : domids) {
      const auto info = VXS_TRY(find(domid));
      if (info) domains.push_back(*info);
    }
    return domains;
  }
  for (auto next = domids.begin(); next != domids.end();) {
    const auto records = VXS_TRY(hypercalls_->list(*version, *next, kDomainsPerCall));
    for (const DomainRecord& record : records) {
      while (next != domids.end() && *next < record.domid) ++next;
      if (next == domids.end() || *next != record.domid) continue;
      describe(record, domains.emplace_back());
      ++next;
    }
    if (records.size() < kDomainsPerCall) break;
  }
  return domains;
}

HypervisorResult<std::vector<DomId>> DomainList::find_dying() const {
  std::vector<DomId> domids;
  const std::optional<std::uint32_t> version = hypercalls_->sysctl_version;
  if (!version) return tl::unexpected(ENOSYS);
  for (DomId first = 0;;) {
    const auto records = VXS_TRY(hypercalls_->list(*version, first, kDomainsPerCall));
    for (const DomainRecord& record : records) {
      if ((record.flags & kDying) != 0) domids.push_back(record.domid);
    }
    if (records.size() < kDomainsPerCall) return domids;
    first = static_cast<DomId>(records.back().domid + 1);
  }
}

HypervisorResult<std::optional<EventChannel>> DomainList::event_channel(Port local) const {
  const auto status = VXS_TRY(hypercalls_->status(local));
  EventChannel channel{.local = local};
  switch (status.status) {
    case EVTCHNSTAT_unbound:
      channel.domid = status.u.unbound.dom;
      return channel;
    case EVTCHNSTAT_interdomain:
      channel.kind = EventChannel::Kind::kInterdomain;
      channel.domid = status.u.interdomain.dom;
      channel.remote = status.u.interdomain.port;
      return channel;
    case EVTCHNSTAT_virq:
      channel.kind = EventChannel::Kind::kVirq;
      channel.virq = status.u.virq;
      return channel;
    default:
      return std::nullopt;
  }
}

HypervisorResult<std::vector<EventChannel>> DomainList::event_channels() const {
  std::vector<EventChannel> channels;
  for (Port port = 1; port < kMaxPorts; ++port) {
    const auto channel = event_channel(port);
    if (!channel) {
      if (channel.error() == EINVAL) break;  // past the last port
      return tl::unexpected(channel.error());
    }
    if (*channel) channels.push_back(**channel);
  }
  return channels;
}

}  // namespace vxs::daemon
