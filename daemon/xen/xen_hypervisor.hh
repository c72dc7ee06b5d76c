// The Hypervisor implementation for Xen 4.17 and later, using libxenevtchn, libxengnttab and
// libxencall.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>

#include "daemon/xen/domain_list.hh"
#include "daemon/xen/hypervisor.hh"
#include "store/base/descriptor.hh"
#include "store/base/result.hh"

struct xenevtchn_handle;
struct xengntdev_handle;

namespace vxs::daemon {

/// The name under which the supervisor stores Hypervisor::event_fd().
inline constexpr const char* kEventFdName = "evtchn";

/// Checks that `fd` is an open event-channel device. The caller retains ownership, and the bound
/// ports are unaffected.
[[nodiscard]] Result<void> check_event_device(int fd);

/// Main thread only.
class XenHypervisor final : public Hypervisor {
 public:
  /// The files through which the Linux dom0 kernel exposes its ring page and port (A24).
  struct Paths {
    std::string page_file = "/proc/xen/xsd_kva";
    std::string port_file = "/proc/xen/xsd_port";
    Port port = 0;  ///< if non-zero, overrides the port in `port_file` (-e)
  };

  /// `events` is the event_fd() of the previous daemon, which was kept open with all its ports
  /// bound. If it is empty, the event-channel device is opened. Returns an error message for the
  /// administrator if Xen is absent or this process lacks access to it.
  [[nodiscard]] static Result<std::unique_ptr<XenHypervisor>> open(Paths paths,
                                                                   Descriptor events = {});

  /// See DomainList::reports_handles().
  [[nodiscard]] bool reports_handles() const noexcept { return list_.reports_handles(); }

  [[nodiscard]] int event_fd() const noexcept override;
  [[nodiscard]] std::optional<std::size_t> read_pending(std::span<Port> ports) override;
  void unmask(std::span<const Port> ports) override;
  void notify(Port local) override;
  [[nodiscard]] HypervisorResult<Port> bind_interdomain(DomId domid, Port remote) override;
  [[nodiscard]] HypervisorResult<Port> bind_domain_exception() override;
  void unbind(Port local) override;
  [[nodiscard]] bool is_connected(Port local) override;
  [[nodiscard]] InheritedChannel inherited_channel(DomId domid) override;
  void drop_unclaimed(const std::set<DomId>& keep = {}) override;
  void hold_unclaimed(bool is_held) override { is_unclaimed_held_ = is_held; }

  /// The page shares ownership of the grant-table handle, so it may outlive this object.
  [[nodiscard]] HypervisorResult<std::unique_ptr<RingPage>> map_ring(DomId domid) override;
  /// Needs privileges only if the files were missing at open(). Also fails with EINVAL if the port
  /// file does not contain a valid port number.
  [[nodiscard]] HypervisorResult<LocalRing> map_local_ring() override;

  [[nodiscard]] HypervisorResult<std::optional<DomainInfo>> domain(DomId domid) override;
  [[nodiscard]] HypervisorResult<std::vector<DomainInfo>> domains(
      std::span<const DomId> domids) override;
  [[nodiscard]] HypervisorResult<std::vector<DomId>> dying_domains() override {
    return list_.find_dying();
  }

 private:
  struct CloseEvents {
    void operator()(xenevtchn_handle* handle) const noexcept;
  };
  using Events = std::unique_ptr<xenevtchn_handle, CloseEvents>;

  XenHypervisor(Paths paths, Events events, std::shared_ptr<xengntdev_handle> grants,
                DomainList list);
  /// Finds an inherited channel to `domid` that satisfies `match`, removes it from `unclaimed_`,
  /// unmasks it and returns its local port.
  template <class Match>
  [[nodiscard]] std::optional<Port> claim(DomId domid, const Match& match);
  [[nodiscard]] bool owns_port(Port local);

  /// The files of the local ring, which only root can open.
  struct RingFiles {
    Descriptor page;
    Port port;
  };
  [[nodiscard]] HypervisorResult<RingFiles> open_ring_files() const;

  Paths paths_;
  HypervisorResult<RingFiles> ring_files_ = open_ring_files();
  Events events_;
  std::shared_ptr<xengntdev_handle> grants_;
  DomainList list_;
  /// The local domain's event channels that have not been claimed yet, keyed by remote domid. Some
  /// of them belong to the kernel or to other processes.
  std::multimap<DomId, EventChannel> unclaimed_;
  bool is_unclaimed_held_ = false;
};

}  // namespace vxs::daemon
