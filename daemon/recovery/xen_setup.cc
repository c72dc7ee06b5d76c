#include "daemon/recovery/xen_setup.hh"

#include <fmt/format.h>

#include <cerrno>
#include <cstring>
#include <set>
#include <utility>
#include <vector>

#include "daemon/logging/spdlog.hh"
#include "daemon/xen/xen_hypervisor.hh"
#include "store/base/error_text.hh"
#include "store/base/numbers.hh"
#include "store/base/plural.hh"
#include "store/xen/paths.hh"

namespace vxs::daemon {
namespace {

/// Returns the domids that DomainRecovery::recover() may need, in ascending order.
std::vector<DomId> domids_to_recover(const store::SystemState& state, const store::Tree& tree,
                                     const Domains& domains) {
  std::set<DomId> domids{domains.control_domid(), domains.store_domid()};
  for (const auto& [domid, domain] : state.domains) domids.insert(domid);
  if (const store::Node* const parent = tree.find(xen::kDomainsPath)) {
    for (store::NodeCursor child(*parent); child; child.next()) {
      const auto domid = parse_integer<DomId>(child->name());
      if (domid && *domid < kDomIdFirstReserved) domids.insert(*domid);
    }
  }
  return {domids.begin(), domids.end()};
}

/// Returns false in a Xenstore domain whose kernel does not offer its ring. In dom0 and in the
/// control domain, the same error means that xenfs is not mounted yet.
bool store_domain_has_ring(Hypervisor& hypervisor, const Domains& domains) {
  if (!domains.is_split() || domains.store_domid() == 0) return true;
  const auto ring = hypervisor.map_local_ring();
  return ring || ring.error() != ENOENT;
}

}  // namespace

Result<std::unique_ptr<Hypervisor>> open_xen(const config::Config& config,
                                             supervisor::Client& supervisor,
                                             supervisor::InheritedState& inherited, bool required) {
  XenHypervisor::Paths paths;
  // If the daemon runs outside the control domain (a split store), --event is the port of the
  // control domain's ring, not of the daemon's own ring.
  if (config.store_domid == config.control_domid) paths.port = config.event_port;
  auto opened = XenHypervisor::open(std::move(paths), inherited.take(kEventFdName));
  if (!opened) {
    if (required) {
      return rejected(opened.error().message,
                      !opened.error().hint.empty()
                          ? opened.error().hint
                          : "load the Xen kernel modules (modprobe -a xen-evtchn xen-gntdev), or "
                            "use --xen off to serve socket clients only");
    }
    spdlog::warn("{}; serving socket clients only, not guests", opened.error().text());
    return std::unique_ptr<Hypervisor>();
  }
  if (!(*opened)->reports_handles()) {
    spdlog::warn(hinted(
        "this Xen release has unknown sysctl and domctl interface versions. Guests are served, but "
        "the history will not show their UUIDs or shutdown reasons",
        "upgrade vxenstored"));
  }
  std::unique_ptr<Hypervisor> hypervisor = std::move(*opened);
  supervisor.keep(kEventFdName, hypervisor->event_fd());
  return hypervisor;
}

Result<void> recover_domains(RecoveredState& recovered, Sessions& sessions, Server& server,
                             Hypervisor& hypervisor, RingServer& rings,
                             std::function<void()> on_domains_changed) {
  store::RecoveryReport& report = recovered.report;
  if (!recovered.can_resume_connections) sessions.close_unclaimed_rings();
  rings.start(server, {.sessions = sessions, .report = report, .resets = recovered.ring_resets});
  const auto live_domains =
      hypervisor.domains(domids_to_recover(report.system, server.head().tree(), server.domains()));
  if (!live_domains) return os_error("cannot list the Xen domains", live_domains.error());
  const DomId store_domid = server.domains().store_domid();
  DomainRecovery::AttachHostRing attach_store_ring;
  if (store_domain_has_ring(hypervisor, server.domains()))
    attach_store_ring = [&rings, store_domid] { return rings.attach_store_ring(store_domid); };
  server.recover(std::move(report.system), *live_domains, attach_store_ring);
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
