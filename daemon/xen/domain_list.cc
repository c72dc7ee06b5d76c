#include "daemon/xen/domain_list.hh"

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstddef>
#include <cstring>
#include <iterator>
#include <string_view>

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

// The supported sysctl interface versions. Xen rejects any version other than its own with EACCES.
// The operation used here is identical in both.
constexpr std::array<std::uint32_t, 2> kSysctlVersions = {
    0x15,  // Xen 4.17 to 4.20
    0x16,  // Xen 4.21 and 4.22
};

/// The layout of getdomaininfo in Xen's domctl.h. That header is not included, because it describes
/// only the Xen release that is installed on the build machine.
struct DomainRecord {
  std::uint16_t domid;
  std::uint16_t padding;
  std::uint32_t flags;
  std::array<std::uint64_t, 7> pages_and_time;
  std::array<std::uint32_t, 3> vcpus_and_label;
  std::array<std::uint8_t, 16> handle;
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

/// XEN_DOMCTL_get_domain_state (Xen's domctl.h, since 4.21). It is a stable operation, with
/// interface version 0, so an older Xen rejects it with EACCES before it reads the command.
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

constexpr std::uint16_t kStateExists = 1U << 0U;

/// The maximum number of ports per domain (the limit of the FIFO ABI).
constexpr Port kMaxPorts = 1U << 17;

/// The number of domains requested per hypercall.
constexpr std::uint32_t kDomainsPerCall = 256;

// The hypercall buffer is allocated by libxencall. It has one page for the request, because Xen's
// structure is larger than the part defined here, followed by the pages for the results.
constexpr std::size_t kPage = 4096;
constexpr std::size_t kPages = 1 + (kDomainsPerCall * sizeof(DomainRecord) + kPage - 1) / kPage;

DomainInfo to_domain_info(const DomainRecord& record) {
  DomainInfo info;
  info.domid = record.domid;
  info.handle = record.handle;
  info.shutdown = (record.flags & kShutdown) != 0;
  info.shutdown_reason = static_cast<std::uint8_t>(record.flags >> kReasonShift);
  info.dying = (record.flags & kDying) != 0;
  return info;
}

constexpr const char* kPrivilegeHint =
    ". hint: a store domain that is not Xen's control domain needs the privilege for "
    "XEN_SYSCTL_getdomaininfolist; see --master-domid in vxenstored(8)";

tl::unexpected<Error> privilege_error(std::string_view what, int code) {
  auto error = os_error(what, code);
  error.value().message += kPrivilegeHint;
  return error;
}

}  // namespace

struct DomainList::Hypercalls {
  xencall_handle* handle = nullptr;
  std::byte* memory = nullptr;  // kPages pages
  std::uint32_t version = kSysctlVersions.front();
  bool has_unique_ids = false;

  [[nodiscard]] const DomainRecord* records() const noexcept {
    return reinterpret_cast<const DomainRecord*>(memory + kPage);
  }

  /// Fetches up to `capacity` domains into records(), in ascending order of domid starting at
  /// `first`, and returns their number. Errors: an errno; EACCES if `version` does not match Xen's.
  [[nodiscard]] HypervisorResult<std::uint32_t> list(DomId first, std::uint32_t capacity) const {
    ListRequest request{.version = version, .first = first, .capacity = capacity};
    request.records = reinterpret_cast<std::uintptr_t>(memory + kPage);
    std::memset(memory, 0, kPage);
    std::memcpy(memory, &request, sizeof request);
    if (xencall1(handle, kSysctlCall, reinterpret_cast<std::uintptr_t>(memory)) != 0) {
      return tl::unexpected(errno);
    }
    std::memcpy(&request, memory, sizeof request);
    return std::min(request.found, capacity);
  }

  /// Returns the domain's unique ID, or 0 if Xen does not report one. `domid` must be an ordinary
  /// domid: with DOMID_INVALID the call would consume a change notification.
  [[nodiscard]] std::uint64_t unique_id(DomId domid) const {
    StateRequest request{.domid = domid};
    std::memset(memory, 0, kPage);
    std::memcpy(memory, &request, sizeof request);
    if (xencall1(handle, kDomctlCall, reinterpret_cast<std::uintptr_t>(memory)) != 0) return 0;
    std::memcpy(&request, memory, sizeof request);
    return request.domid == domid && (request.state & kStateExists) != 0 ? request.unique_id : 0;
  }

  [[nodiscard]] HypervisorResult<evtchn_status_t> status(Port port) const {
    evtchn_status_t status{};
    status.dom = DOMID_SELF;
    status.port = port;
    std::memcpy(memory, &status, sizeof status);
    if (xencall2(handle, kEventChannelCall, EVTCHNOP_status,
                 reinterpret_cast<std::uintptr_t>(memory)) != 0) {
      return tl::unexpected(errno);
    }
    std::memcpy(&status, memory, sizeof status);
    return status;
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
  for (const std::uint32_t version : kSysctlVersions) {
    hypercalls->version = version;
    const auto count = hypercalls->list(0, 1);
    if (count) {
      hypercalls->has_unique_ids =
          *count != 0 && hypercalls->unique_id(hypercalls->records()->domid) != 0;
      return DomainList(std::move(hypercalls));
    }
    if (count.error() == EPERM) return privilege_error("cannot list Xen domains", EPERM);
    if (count.error() != EACCES) return os_error("cannot list Xen domains", count.error());
  }
  // FLASK also denies a hypercall with EACCES.
  return privilege_error(
      "cannot list Xen domains with sysctl version 0x15 or 0x16 (Xen 4.17 to 4.22)", EACCES);
}

HypervisorResult<std::optional<DomainInfo>> DomainList::find(DomId domid) const {
  const auto count = VXS_TRY(hypercalls_->list(domid, 1));
  // The hypercall returns the first domain whose ID is at least `domid`.
  if (count == 0 || hypercalls_->records()->domid != domid) return std::nullopt;
  DomainInfo info = to_domain_info(*hypercalls_->records());
  // Read the unique ID last, so that it identifies the new domain if the domid is reused between
  // the two hypercalls.
  if (hypercalls_->has_unique_ids) info.unique_id = hypercalls_->unique_id(domid);
  return info;
}

HypervisorResult<std::vector<DomainInfo>> DomainList::all() const {
  std::vector<DomainInfo> domains;
  std::uint32_t next = 0;
  while (next < kDomIdFirstReserved) {
    const auto count = VXS_TRY(hypercalls_->list(static_cast<DomId>(next), kDomainsPerCall));
    const DomainRecord* const records = hypercalls_->records();
    std::transform(records, records + count, std::back_inserter(domains), to_domain_info);
    if (count < kDomainsPerCall) break;
    next = std::uint32_t{domains.back().domid} + 1;
  }
  return domains;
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
