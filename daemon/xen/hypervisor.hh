// The daemon's interface to Xen: event channels, ring pages, and the list of domains. It is narrow,
// because it has two implementations: xen_hypervisor.hh over libxenevtchn, libxengnttab and
// libxencall, and one in memory for tests. See docs/architecture.md, "Domains and rings".
//
// One thread, the loop's. Errors are errno values; none of the calls throws.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <vector>

#include "protocol/ids.hh"

#include <tl/expected.hpp>

namespace vxs::daemon {

/// An event-channel port: ours ("local") or the other domain's ("remote").
using Port = std::uint32_t;

/// Xen's SHUTDOWN_suspend.
inline constexpr std::uint8_t kShutdownSuspend = 2;

/// A domain as Xen knows it now.
struct DomainInfo {
  DomId domid = 0;
  std::array<std::uint8_t, 16> handle{};  ///< its UUID; the toolstack may change it at any time
  std::uint64_t unique_id = 0;            ///< 0 before Xen 4.21, and in domains()
  bool shutdown = false;                  ///< shut down or crashed, not yet destroyed
  std::uint8_t shutdown_reason = 0;       ///< Xen's SHUTDOWN_*, if it is
  bool dying = false;                     ///< being destroyed: as good as gone (F7)
};

/// A mapped ring page, unmapped with its owner. Memory the guest writes at any moment: access only
/// through protocol/ring_page.hh.
class RingPage {
 public:
  virtual ~RingPage() = default;
  RingPage() = default;
  RingPage(const RingPage&) = delete;
  RingPage& operator=(const RingPage&) = delete;
  /// 4096 bytes, page-aligned.
  [[nodiscard]] virtual std::byte* bytes() noexcept = 0;
};

/// The store domain's own ring (A24).
struct OwnRing {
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
using HypervisorResult = tl::expected<T, int>;

class Hypervisor {
 public:
  virtual ~Hypervisor() = default;

  // --- event channels ----------------------------------------------------------
  /// Readable when a port of ours is pending.
  [[nodiscard]] virtual int event_fd() const noexcept = 0;
  /// The next pending port, masked until unmask(); nothing when none is left.
  [[nodiscard]] virtual std::optional<Port> next_pending() = 0;
  virtual void unmask(Port local) = 0;
  virtual void notify(Port local) = 0;
  /// The local port. A new binding is pending at once (A27). One that outlived the last daemon is
  /// taken up instead, unmasked.
  [[nodiscard]] virtual HypervisorResult<Port> bind_interdomain(DomId domid, Port remote) = 0;
  /// VIRQ_DOM_EXC: some domain shut down or died.
  [[nodiscard]] virtual HypervisorResult<Port> bind_domain_exception() = 0;
  virtual void unbind(Port local) = 0;
  /// Queries Xen. Returns false once the other end has been closed, and if the query fails.
  [[nodiscard]] virtual bool is_connected(Port /*local*/) { return false; }

  /// Queries Xen. Call it before bind_interdomain(), which claims the channel.
  [[nodiscard]] virtual InheritedChannel inherited_channel(DomId) { return {}; }
  /// Unbinds the inherited channels that have not been claimed, except those to the domains in
  /// `keep`.
  virtual void drop_unclaimed(const std::set<DomId>& /*keep*/ = {}) {}

  // --- pages -------------------------------------------------------------------
  /// Grant reference 1 of the domain (A22).
  [[nodiscard]] virtual HypervisorResult<std::unique_ptr<RingPage>> map_ring(DomId domid) = 0;
  /// /proc/xen/xsd_kva and /proc/xen/xsd_port; not bound yet.
  [[nodiscard]] virtual HypervisorResult<OwnRing> map_own_ring() = 0;

  // --- domains -----------------------------------------------------------------
  /// Nothing if Xen does not know the domid.
  [[nodiscard]] virtual HypervisorResult<std::optional<DomainInfo>> domain(DomId domid) = 0;
  /// All of them, by ascending domid, without unique ids, which cost one hypercall each. Too
  /// expensive to call per request.
  [[nodiscard]] virtual HypervisorResult<std::vector<DomainInfo>> domains() = 0;
};

}  // namespace vxs::daemon
