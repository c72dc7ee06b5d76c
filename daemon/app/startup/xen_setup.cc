#include "daemon/app/startup/xen_setup.hh"

#include <fmt/format.h>
#include <spdlog/spdlog.h>

#include <cstring>
#include <utility>

#include "daemon/xen/xen_hypervisor.hh"
#include "store/base/plural.hh"

namespace vxs::daemon {

Result<std::unique_ptr<Hypervisor>> open_xen(const config::Config& config, const Domains& domains,
                                             supervisor::Client* supervisor,
                                             supervisor::InheritedState& inherited, bool required) {
  XenHypervisor::Paths paths;
  // If the daemon runs outside the control domain (a split store), --event is the port of the
  // control domain's ring, not of the daemon's own ring.
  if (!is_split_store(domains)) paths.port = config.event_port;
  auto opened = XenHypervisor::open(std::move(paths), inherited.take(kEventFdName));
  if (!opened) {
    if (required) {
      return rejected(
          fmt::format("{}. Load the Xen kernel modules (modprobe -a xen-evtchn xen-gntdev), or use "
                      "--xen off to serve socket clients only",
                      opened.error().message));
    }
    spdlog::warn("{}; serving socket clients only, not guests", opened.error().message);
    return std::unique_ptr<Hypervisor>();
  }
  std::unique_ptr<Hypervisor> hypervisor = std::move(*opened);
  if (supervisor != nullptr && config.preserve_connections) {
    supervisor->keep(kEventFdName, hypervisor->event_fd());
  } else if (supervisor != nullptr) {
    supervisor->release(kEventFdName);
  }
  return hypervisor;
}

Result<void> recover_domains(RecoveredState& recovered, Sessions& sessions, Server& server,
                             Hypervisor& hypervisor, RingServer& rings,
                             std::function<void()> on_domains_changed) {
  store::RecoveryReport& report = recovered.report;
  if (!recovered.can_resume_connections) sessions.close_unclaimed_rings();
  rings.start(server, {.sessions = sessions, .report = report, .resets = recovered.ring_resets});
  const auto live_domains = hypervisor.domains();
  if (!live_domains) return os_error("cannot list the Xen domains", live_domains.error());
  const DomId store_domid = server.domains().store_domid();
  server.recover(std::move(report.system), *live_domains,
                 [&rings, store_domid] { return rings.attach_store_ring(store_domid); });
  const auto watching = rings.watch_domains(std::move(on_domains_changed));
  if (!watching) {
    return io_error(
        fmt::format(
            "cannot bind VIRQ_DOM_EXC (domain state changes): {}; is another xenstored running?",
            std::strerror(watching.error())),
        watching.error());
  }
  spdlog::info("serving {} for {}", plural(rings.ring_count(), "ring"),
               plural(live_domains->size(), "domain"));
  return {};
}

}  // namespace vxs::daemon
