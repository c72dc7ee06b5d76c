// Asks Xen which domains exist, and which event channels we have: the hypercalls that the
// daemon makes itself. libxenctrl has them too, but another file name with each release of Xen.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "daemon/xen/hypervisor.hh"

#include <tl/expected.hpp>

namespace vxs::daemon {

/// An event channel of the domain we run in. Its kernel may use it, or any program.
struct EventChannel {
  enum class Kind : std::uint8_t { kUnbound, kInterdomain, kVirq };
  Kind kind = Kind::kUnbound;
  Port local = 0;
  DomId domid = 0;  ///< at the other end
  Port remote = 0;  ///< kInterdomain
  std::uint32_t virq = 0;
};

/// One thread.
class DomainList {
 public:
  /// Errors: a clause that says what failed: Xen is absent, does not let us, or is of a release
  /// whose answers we cannot read.
  [[nodiscard]] static tl::expected<DomainList, std::string> open();

  /// Nothing if Xen does not know the domid. Errors: an errno.
  [[nodiscard]] HypervisorResult<std::optional<DomainInfo>> one(DomId domid) const;
  /// All, by ascending domid, without unique ids. Errors: an errno.
  [[nodiscard]] HypervisorResult<std::vector<DomainInfo>> all() const;
  /// Returns nullopt if the port is closed or of a kind that EventChannel does not describe.
  /// Errors: an errno; EINVAL if the port is out of range.
  [[nodiscard]] HypervisorResult<std::optional<EventChannel>> event_channel(Port local) const;
  /// By ascending local port; a hypercall for each port there ever was. Errors: an errno.
  [[nodiscard]] HypervisorResult<std::vector<EventChannel>> event_channels() const;

 private:
  struct Calls;
  struct Close {
    void operator()(Calls* calls) const noexcept;
  };
  explicit DomainList(std::unique_ptr<Calls, Close> calls) : calls_(std::move(calls)) {}

  std::unique_ptr<Calls, Close> calls_;
};

}  // namespace vxs::daemon
