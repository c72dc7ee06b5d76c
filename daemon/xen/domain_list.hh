// Queries Xen for the existing domains and for the local domain's event channels. The daemon issues
// these hypercalls directly through libxencall. libxenctrl has equivalent functions, but its soname
// changes with every Xen release.
//
// Xen has three operations that describe a domain. The daemon uses those that are available:
//
//   Operation                     Releases        Callers            Reports
//   XEN_SYSCTL_getdomaininfolist  4.17 to 4.22    control domain     state, handle, shutdown reason
//   XEN_DOMCTL_getdomaininfo      4.17 to 4.22    + Xenstore domain  the same, for one domain
//   XEN_DOMCTL_get_domain_state   4.21 and later  + Xenstore domain  state, unique ID, capabilities
//
// The first two require the exact interface version, which any Xen release may change. The third is
// stable, and is sufficient to serve guests.
#pragma once

#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "daemon/xen/hypervisor.hh"
#include "store/base/result.hh"

namespace vxs::daemon {

/// An event channel of the local domain. It may belong to the kernel or to any process.
struct EventChannel {
  enum class Kind : std::uint8_t { kUnbound, kInterdomain, kVirq };
  Kind kind = Kind::kUnbound;
  Port local = 0;
  DomId domid = 0;  ///< the remote domain
  Port remote = 0;  ///< the remote port, if kInterdomain
  std::uint32_t virq = 0;
};

/// Not thread-safe: all hypercalls share one buffer.
class DomainList {
 public:
  /// Returns an error message if Xen is absent or rejects all three operations.
  [[nodiscard]] static Result<DomainList> open();

  /// Whether the results include handles and shutdown reasons.
  [[nodiscard]] bool reports_handles() const noexcept;
  /// Returns the domain in which this process runs. Errors: an errno.
  [[nodiscard]] HypervisorResult<DomId> local_domid() const;
  /// Returns the lowest domain with the control capability, as C xenstored does, or nullopt if
  /// there is none. Assumes dom0 if Xen does not report its capabilities, as before 4.21. Issues a
  /// hypercall for each domid up to the result.
  [[nodiscard]] std::optional<DomId> find_control_domain() const;

  /// Returns nullopt if the domain does not exist. Errors: an errno.
  [[nodiscard]] HypervisorResult<std::optional<DomainInfo>> find(DomId domid) const;
  /// Implements Hypervisor::domains(). Issues a hypercall for each domid unless the sysctl is
  /// available, because the other operations cannot enumerate domains. Errors: an errno.
  [[nodiscard]] HypervisorResult<std::vector<DomainInfo>> find_all(
      std::span<const DomId> domids) const;
  /// See Hypervisor::dying_domains().
  [[nodiscard]] HypervisorResult<std::vector<DomId>> find_dying() const;
  /// Returns nullopt if the port is closed or of a kind that EventChannel does not describe.
  /// Errors: an errno; EINVAL if the port is out of range.
  [[nodiscard]] HypervisorResult<std::optional<EventChannel>> event_channel(Port local) const;
  /// Returns all event channels in ascending order of local port. Issues one hypercall for each
  /// port that has ever been allocated. Errors: an errno.
  [[nodiscard]] HypervisorResult<std::vector<EventChannel>> event_channels() const;

 private:
  struct Hypercalls;
  struct CloseHypercalls {
    void operator()(Hypercalls* hypercalls) const noexcept;
  };
  explicit DomainList(std::unique_ptr<Hypercalls, CloseHypercalls> hypercalls)
      : hypercalls_(std::move(hypercalls)) {}

  std::unique_ptr<Hypercalls, CloseHypercalls> hypercalls_;
};

}  // namespace vxs::daemon
