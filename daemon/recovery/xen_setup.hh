// Connects a starting daemon to Xen and to the domains that are already running.
#pragma once

#include <functional>
#include <memory>

#include "daemon/config/config.hh"
#include "daemon/recovery/recovery.hh"
#include "daemon/server/domains/domains.hh"
#include "daemon/server/server.hh"
#include "daemon/supervisor/client/client.hh"
#include "daemon/transport/ring_server.hh"
#include "daemon/transport/sessions.hh"
#include "daemon/xen/hypervisor.hh"
#include "store/base/result.hh"

namespace vxs::daemon {

/// Opens the Xen devices, reusing the event channel descriptor in `inherited`. If that fails and
/// Xen is not `required`, logs a warning and returns null.
[[nodiscard]] Result<std::unique_ptr<Hypervisor>> open_xen(const config::Config& config,
                                                           supervisor::Client& supervisor,
                                                           supervisor::InheritedState& inherited,
                                                           bool required);

/// Restores the domains that still exist and attaches their rings. Consumes
/// `recovered.report.system`. `on_domains_changed` is called once immediately, and then whenever
/// Xen reports that the state of a domain has changed.
[[nodiscard]] Result<void> recover_domains(RecoveredState& recovered, Sessions& sessions,
                                           Server& server, Hypervisor& hypervisor,
                                           RingServer& rings,
                                           std::function<void()> on_domains_changed);

}  // namespace vxs::daemon
