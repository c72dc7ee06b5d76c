#include "daemon/xen/xen_hypervisor.hh"

#include <fcntl.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstring>
#include <string_view>
#include <utility>

#include "protocol/ring_page.hh"
#include "store/base/descriptor.hh"
#include "store/base/numbers.hh"
#include "store/base/result.hh"

extern "C" {
#include <xen/grant_table.h>
#include <xen/sys/evtchn.h>
#include <xenevtchn.h>
#include <xengnttab.h>
}

namespace vxs::daemon {
namespace {

class GrantedPage final : public RingPage {
 public:
  GrantedPage(std::shared_ptr<xengntdev_handle> grants, void* page) noexcept
      : grants_(std::move(grants)), page_(page) {}
  ~GrantedPage() override { (void)xengnttab_unmap(grants_.get(), page_, 1); }
  [[nodiscard]] std::byte* bytes() noexcept override { return static_cast<std::byte*>(page_); }

 private:
  std::shared_ptr<xengntdev_handle> grants_;
  void* page_;
};

class MappedFile final : public RingPage {
 public:
  explicit MappedFile(void* page) noexcept : page_(page) {}
  ~MappedFile() override { ::munmap(page_, protocol::kRingPageSize); }
  [[nodiscard]] std::byte* bytes() noexcept override { return static_cast<std::byte*>(page_); }

 private:
  void* page_;
};

HypervisorResult<Port> port_or_errno(xenevtchn_port_or_error_t port) {
  if (port < 0) return tl::unexpected(errno);
  return static_cast<Port>(port);
}

/// Reads a decimal port number, optionally followed by a newline.
HypervisorResult<Port> read_port(const std::string& path) {
  const Descriptor file(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
  std::array<char, 32> text{};
  const ssize_t length = file ? ::read(file.get(), text.data(), text.size()) : -1;
  if (length < 0) return tl::unexpected(errno);
  std::string_view rest(text.data(), static_cast<std::size_t>(length));
  const Port port = consume_integer<Port>(rest).value_or(0);
  if (port == 0) return tl::unexpected(EINVAL);
  if (rest.find_first_not_of(std::string_view("\n\0", 2)) != std::string_view::npos) {
    return tl::unexpected(EINVAL);
  }
  return port;
}

}  // namespace

Result<void> check_event_device(int fd) {
  const std::string name = "descriptor " + std::to_string(fd);
  Descriptor copy(::fcntl(fd, F_DUPFD_CLOEXEC, 3));
  if (!copy) return os_error(name + " is not open", errno);
  const std::unique_ptr<xenevtchn_handle, int (*)(xenevtchn_handle*)> events(
      xenevtchn_fdopen(nullptr, copy.get(), 0), &xenevtchn_close);
  if (events) (void)copy.release();  // now owned by the handle
  // Port 0 is never bound, so the event-channel device rejects it with ENOTCONN. No other kind of
  // file returns that error for this ioctl.
  const bool is_event_device =
      events && xenevtchn_notify(events.get(), 0) != 0 && errno == ENOTCONN;
  if (is_event_device) return {};
  return invalid(name + " is not an event-channel device");
}

void XenHypervisor::CloseEvents::operator()(xenevtchn_handle* handle) const noexcept {
  (void)xenevtchn_close(handle);
}

XenHypervisor::XenHypervisor(Paths paths, Events events, std::shared_ptr<xengntdev_handle> grants,
                             DomainList list)
    : paths_(std::move(paths)),
      events_(std::move(events)),
      grants_(std::move(grants)),
      list_(std::move(list)) {}

Result<std::unique_ptr<XenHypervisor>> XenHypervisor::open(Paths paths, Descriptor inherited) {
  const bool has_inherited = static_cast<bool>(inherited);
  Events events(has_inherited ? xenevtchn_fdopen(nullptr, inherited.get(), 0)
                              : xenevtchn_open(nullptr, 0));
  if (!events) return os_error("cannot open the Xen event-channel device", errno);
  (void)inherited.release();  // now owned by the handle
  // read_pending() must not block.
  const int fd = xenevtchn_fd(events.get());
  const int flags = ::fcntl(fd, F_GETFL);
  if (flags < 0 || ::fcntl(fd, F_SETFL, flags | O_NONBLOCK) < 0) {
    return os_error("cannot make the Xen event-channel descriptor non-blocking", errno);
  }

  xengnttab_handle* const grants = xengnttab_open(nullptr, 0);
  if (grants == nullptr) return os_error("cannot open the Xen grant-table device", errno);
  std::shared_ptr<xengntdev_handle> grants_handle(
      grants, [](xengntdev_handle* handle) { (void)xengnttab_close(handle); });
  // Allow one ring mapping for every possible domain (A26). Errors are ignored: a kernel that does
  // not limit the number of mappings rejects this call, and does not need it.
  (void)xengnttab_set_max_grants(grants, kDomIdFirstReserved);

  auto list = VXS_TRY(DomainList::open());
  std::multimap<DomId, EventChannel> channels;
  if (has_inherited) {
    const auto found = list.event_channels();
    if (!found) return os_error("cannot list Xen event channels", found.error());
    for (const EventChannel& entry : *found) channels.emplace(entry.domid, entry);
  }
  std::unique_ptr<XenHypervisor> xen(new XenHypervisor(std::move(paths), std::move(events),
                                                       std::move(grants_handle), std::move(list)));
  xen->unclaimed_ = std::move(channels);
  // Drain the device's queue, which is sized for one entry per port, so that claim() does not add
  // duplicates. No request is missed, because start-up checks all rings and domains.
  std::array<Port, 1024> queued{};
  while (xen->read_pending(queued) == queued.size()) continue;
  return xen;
}

// --- event channels ----------------------------------------------------------

int XenHypervisor::event_fd() const noexcept { return xenevtchn_fd(events_.get()); }

// libxenevtchn transfers one port per system call. Linux's device (drivers/xen/evtchn.c) accepts
// arrays of up to one page in both read() and write(), so these two functions use it directly.
std::optional<std::size_t> XenHypervisor::read_pending(std::span<Port> ports) {
  const ssize_t bytes = ::read(event_fd(), ports.data(), ports.size_bytes());
  if (bytes >= 0) return static_cast<std::size_t>(bytes) / sizeof(Port);
  if (errno != EFBIG) return 0;
  // After an overflow, every read() fails until the queue is reset.
  (void)::ioctl(event_fd(), IOCTL_EVTCHN_RESET);
  return std::nullopt;
}

// The device ignores ports that are not bound. If the kernel has no memory for the write, the ports
// stay masked.
void XenHypervisor::unmask(std::span<const Port> ports) {
  while (!ports.empty()) {
    const ssize_t bytes = ::write(event_fd(), ports.data(), ports.size_bytes());
    if (bytes <= 0) return;
    ports = ports.subspan(static_cast<std::size_t>(bytes) / sizeof(Port));
  }
}

// These two calls fail only if the remote end has gone away, which the domain scan detects.
void XenHypervisor::notify(Port local) { (void)xenevtchn_notify(events_.get(), local); }
void XenHypervisor::unbind(Port local) { (void)xenevtchn_unbind(events_.get(), local); }

bool XenHypervisor::is_connected(Port local) {
  const auto channel = list_.event_channel(local);
  return channel && *channel && (*channel)->kind == EventChannel::Kind::kInterdomain;
}

HypervisorResult<Port> XenHypervisor::bind_interdomain(DomId domid, Port remote) {
  const auto inherited = claim(domid, [remote](const EventChannel& entry) {
    return entry.kind == EventChannel::Kind::kInterdomain && entry.remote == remote;
  });
  if (inherited) return *inherited;
  return port_or_errno(xenevtchn_bind_interdomain(events_.get(), domid, remote));
}

HypervisorResult<Port> XenHypervisor::bind_domain_exception() {
  const auto inherited = claim(DomId{0}, [](const EventChannel& entry) {
    return entry.kind == EventChannel::Kind::kVirq && entry.virq == VIRQ_DOM_EXC;
  });
  if (inherited) return *inherited;
  return port_or_errno(xenevtchn_bind_virq(events_.get(), VIRQ_DOM_EXC));
}

// --- channels inherited from the previous daemon ---------------------------------

// The device rejects notifications with ENOTCONN on ports that were not bound through this
// descriptor. The spurious notification is harmless (A27).
bool XenHypervisor::owns_port(Port local) { return xenevtchn_notify(events_.get(), local) == 0; }

template <class Match>
std::optional<Port> XenHypervisor::claim(DomId domid, const Match& match) {
  const auto [begin, end] = unclaimed_.equal_range(domid);
  for (auto entry = begin; entry != end; ++entry) {
    const Port local = entry->second.local;
    if (!match(entry->second) || !owns_port(local)) continue;
    unclaimed_.erase(entry);
    // The port is still masked if the previous daemon was killed between reading and unmasking it.
    unmask({&local, 1});
    return local;
  }
  return std::nullopt;
}

InheritedChannel XenHypervisor::inherited_channel(DomId domid) {
  InheritedChannel found;
  const auto [begin, end] = unclaimed_.equal_range(domid);
  for (auto entry = begin; entry != end; ++entry) {
    // The list dates from open(). The domain may have been destroyed since.
    const auto current = list_.event_channel(entry->second.local);
    if (!current || !*current || (*current)->domid != domid || !owns_port((*current)->local))
      continue;
    entry->second = **current;
    if (entry->second.kind == EventChannel::Kind::kInterdomain) {
      return {.state = InheritedChannel::State::kConnected, .remote = entry->second.remote};
    }
    found.state = InheritedChannel::State::kClosed;
  }
  return found;
}

void XenHypervisor::drop_unclaimed(const std::set<DomId>& keep) {
  if (is_unclaimed_held_) return;
  std::erase_if(unclaimed_, [&](const auto& entry) {
    // For the domains in `keep`, forget the ports that belong to other processes. Such a port may
    // be closed and its number reused for one of the daemon's channels, which would then appear to
    // be inherited.
    if (keep.contains(entry.first)) return !owns_port(entry.second.local);
    unbind(entry.second.local);
    return true;
  });
}

// --- pages -------------------------------------------------------------------

HypervisorResult<std::unique_ptr<RingPage>> XenHypervisor::map_ring(DomId domid) {
  void* const page = xengnttab_map_grant_ref(grants_.get(), domid, GNTTAB_RESERVED_XENSTORE,
                                             PROT_READ | PROT_WRITE);
  if (page == nullptr) return tl::unexpected(errno);
  return std::make_unique<GrantedPage>(grants_, page);
}

HypervisorResult<XenHypervisor::RingFiles> XenHypervisor::open_ring_files() const {
  const auto port =
      VXS_TRY(paths_.port != 0 ? HypervisorResult<Port>(paths_.port) : read_port(paths_.port_file));
  Descriptor file(::open(paths_.page_file.c_str(), O_RDWR | O_CLOEXEC));
  if (!file) return tl::unexpected(errno);
  return RingFiles{std::move(file), port};
}

HypervisorResult<LocalRing> XenHypervisor::map_local_ring() {
  if (!ring_files_) ring_files_ = open_ring_files();
  if (!ring_files_) return tl::unexpected(ring_files_.error());
  const auto& [file, port] = *ring_files_;
  void* const page =
      ::mmap(nullptr, protocol::kRingPageSize, PROT_READ | PROT_WRITE, MAP_SHARED, file.get(), 0);
  if (page == MAP_FAILED) return tl::unexpected(errno);
  return LocalRing{.page = std::make_unique<MappedFile>(page), .remote_port = port};
}

// --- domains -----------------------------------------------------------------

HypervisorResult<std::optional<DomainInfo>> XenHypervisor::domain(DomId domid) {
  return list_.find(domid);
}

HypervisorResult<std::vector<DomainInfo>> XenHypervisor::domains(std::span<const DomId> domids) {
  return list_.find_all(domids);
}

}  // namespace vxs::daemon
