// Xen itself, 4.17 to 4.22, through libxenevtchn, libxengnttab and libxencall.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>

#include "daemon/host/process/descriptor.hh"
#include "daemon/xen/domain_list.hh"
#include "daemon/xen/hypervisor.hh"

#include <tl/expected.hpp>

struct xenevtchn_handle;
struct xengntdev_handle;

namespace vxs::daemon {

/// The name of Hypervisor::event_fd() at the supervisor.
inline constexpr const char* kEventsName = "evtchn";

/// Checks that `fd` is an open event-channel device. It stays the caller's, with all its ports.
[[nodiscard]] tl::expected<void, std::string> check_event_device(int fd);

/// One thread, the loop's.
class XenHypervisor final : public Hypervisor {
 public:
  /// Where Linux in dom0 says how to reach the kernel (A24).
  struct Paths {
    std::string own_page = "/proc/xen/xsd_kva";
    std::string own_port = "/proc/xen/xsd_port";
    Port port = 0;  ///< instead of what own_port holds, unless 0 (-e)
  };

  /// `events`: the event_fd() of a daemon that died, which was kept open with all its bound ports.
  /// Without it the device is opened. Errors: a sentence for the operator, if Xen is absent or this
  /// process may not use it.
  [[nodiscard]] static tl::expected<std::unique_ptr<XenHypervisor>, std::string> open(
      Paths paths, process::Descriptor events = {});

  [[nodiscard]] int event_fd() const noexcept override;
  [[nodiscard]] std::optional<Port> next_pending() override;
  void unmask(Port local) override;
  void notify(Port local) override;
  [[nodiscard]] HypervisorResult<Port> bind_interdomain(DomId domid, Port remote) override;
  [[nodiscard]] HypervisorResult<Port> bind_domain_exception() override;
  void unbind(Port local) override;
  [[nodiscard]] bool is_connected(Port local) override;
  [[nodiscard]] InheritedChannel inherited_channel(DomId domid) override;
  void drop_unclaimed(const std::set<DomId>& keep = {}) override;

  /// The page keeps what it needs alive; it may outlive this object.
  [[nodiscard]] HypervisorResult<std::unique_ptr<RingPage>> map_ring(DomId domid) override;
  /// Errors also: EINVAL if the port's file holds no port number.
  [[nodiscard]] HypervisorResult<OwnRing> map_own_ring() override;

  [[nodiscard]] HypervisorResult<std::optional<DomainInfo>> domain(DomId domid) override;
  [[nodiscard]] HypervisorResult<std::vector<DomainInfo>> domains() override;

 private:
  struct CloseEvents {
    void operator()(xenevtchn_handle* handle) const noexcept;
  };
  using Events = std::unique_ptr<xenevtchn_handle, CloseEvents>;

  XenHypervisor(Paths paths, Events events, std::shared_ptr<xengntdev_handle> grants,
                DomainList list);
  /// The one with that other end which an inherited descriptor brought, unmasked; it is claimed
  /// then.
  template <class Match>
  [[nodiscard]] std::optional<Port> claim(DomId domid, const Match& match);
  [[nodiscard]] bool is_ours(Port local);

  Paths paths_;
  Events events_;
  std::shared_ptr<xengntdev_handle> grants_;
  DomainList list_;
  /// By the other end: those of all the domain we run in, minus what was claimed. Some are the
  /// kernel's, or another program's.
  std::multimap<DomId, EventChannel> unclaimed_;
};

}  // namespace vxs::daemon
