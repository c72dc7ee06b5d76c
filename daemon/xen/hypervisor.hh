// The daemon's interface to Xen: event channels, ring pages and the list of domains. The interface
// is kept small because it has two implementations: xen_hypervisor.hh, which uses libxenevtchn,
// libxengnttab and libxencall, and an in-memory fake for tests. See
// docs/explanation/architecture.md, "Domains and rings".
//
// Main thread only. Errors are errno values, and no method throws.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <vector>

#include "protocol/ids.hh"
#include "store/base/result.hh"

namespace vxs::daemon {

/// An event-channel port, either in the daemon's domain ("local") or in the other domain
/// ("remote").
using Port = std::uint32_t;

/// Xen's SHUTDOWN_suspend.
inline constexpr std::uint8_t kShutdownSuspend = 2;

/// A domain's UUID.
using DomainHandle = std::array<std::uint8_t, 16>;

/// The current state of a domain, as reported by Xen. The handle and the shutdown reason are
/// missing on a Xen release that is newer than the daemon (see domain_list.hh).
struct DomainInfo {
  DomId domid = 0;
  std::optional<DomainHandle> handle{};           ///< the toolstack may change it at any time
  std::uint64_t unique_id = 0;                    ///< 0 before Xen 4.21; domains() may omit it
  bool shutdown = false;                          ///< shut down or crashed, not yet destroyed
  std::optional<std::uint8_t> shutdown_reason{};  ///< Xen's SHUTDOWN_*, if `shutdown` is set
  bool dying = false;                             ///< being destroyed; treated as destroyed (F7)
};

/// A mapped ring page, which the destructor unmaps. The guest can modify the page at any time, so
/// access it only through protocol/ring_page.hh.
class RingPage {
 public:
  virtual ~RingPage() = default;
  RingPage() = default;
  RingPage(const RingPage&) = delete;
  RingPage& operator=(const RingPage&) = delete;
  /// 4096 bytes, page-aligned.
  [[nodiscard]] virtual std::byte* bytes() noexcept = 0;
};

/// The ring of the domain in which the daemon runs (A24).
struct LocalRing {
  std::unique_ptr<RingPage> page;
  Port remote_port = 0;
};

/// The current state of the event channel that the previous daemon had bound to a domain.
struct InheritedChannel {
  enum class State : std::uint8_t {
    kNone,       ///< no such channel was inherited, or it has been claimed or dropped
    kConnected,  ///< still bound, so the domain has not been destroyed
    kClosed,     ///< the other end was closed, by the domain's destruction or by a reset
  };
  State state = State::kNone;
  Port remote = 0;  ///< the domain's port, if kConnected
};

template <class T>
using HypervisorResult = Result<T, int>;

class Hypervisor {
 public:
  virtual ~Hypervisor() = default;

  // --- event channels ----------------------------------------------------------
  /// A descriptor that becomes readable when a bound port is pending.
  [[nodiscard]] virtual int event_fd() const noexcept = 0;
  /// Stores pending ports in `ports` without blocking, and returns their number. If that is less
  /// than ports.size(), no other port was pending. Each port stays masked until unmask().
  /// Returns nullopt if the kernel's queue has overflowed and is now empty again. Any port may then
  /// be masked without having been reported. REQUIRES: ports.size() <= 1024.
  [[nodiscard]] virtual std::optional<std::size_t> read_pending(std::span<Port> ports) = 0;
  virtual void unmask(std::span<const Port> ports) = 0;
  virtual void notify(Port local) = 0;
  /// Binds a channel and returns the local port. A new binding is immediately pending (A27). If a
  /// matching channel was inherited from the previous daemon, it is unmasked and reused instead.
  [[nodiscard]] virtual HypervisorResult<Port> bind_interdomain(DomId domid, Port remote) = 0;
  /// Binds VIRQ_DOM_EXC, which Xen raises when any domain shuts down or is destroyed.
  [[nodiscard]] virtual HypervisorResult<Port> bind_domain_exception() = 0;
  virtual void unbind(Port local) = 0;
  /// Queries Xen. Returns false once the other end has been closed, and if the query fails.
  [[nodiscard]] virtual bool is_connected(Port /*local*/) { return false; }

  /// Queries Xen. Call it before bind_interdomain(), which claims the channel.
  [[nodiscard]] virtual InheritedChannel inherited_channel(DomId) { return {}; }
  /// Unbinds the inherited channels that have not been claimed, except those to the domains in
  /// `keep`.
  virtual void drop_unclaimed(const std::set<DomId>& /*keep*/ = {}) {}
  /// While set, drop_unclaimed() does nothing, because the previous daemon may yet resume. If a
  /// port were freed, that daemon would later unbind it after its number had gone to another
  /// domain.
  virtual void hold_unclaimed(bool /*is_held*/) {}

  // --- pages -------------------------------------------------------------------
  /// Maps the domain's ring page through grant reference 1 (A22).
  [[nodiscard]] virtual HypervisorResult<std::unique_ptr<RingPage>> map_ring(DomId domid) = 0;
  /// Maps /proc/xen/xsd_kva and reads the port from /proc/xen/xsd_port. Does not bind the port.
  /// Fails with ENOENT in a Xenstore domain, because Linux provides these files only in dom0.
  [[nodiscard]] virtual HypervisorResult<LocalRing> map_local_ring() = 0;

  // --- domains -----------------------------------------------------------------
  /// Returns nullopt if the domain does not exist.
  [[nodiscard]] virtual HypervisorResult<std::optional<DomainInfo>> domain(DomId domid) = 0;
  /// Returns the domains in `domids` that exist. Both lists are in ascending order of domid. Unique
  /// IDs may be omitted, because each costs a hypercall. Too expensive to call per request.
  [[nodiscard]] virtual HypervisorResult<std::vector<DomainInfo>> domains(
      std::span<const DomId> domids) = 0;
  /// Returns all dying domains. Errors: ENOSYS if Xen permits only queries for single domains.
  [[nodiscard]] virtual HypervisorResult<std::vector<DomId>> dying_domains() { return {}; }
};

}  // namespace vxs::daemon
