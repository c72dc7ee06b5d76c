// Runs or simulates the Xen hotplug scripts that Debian installs in /etc/xen/scripts.
#pragma once

#include "tests/integration/scenario/host.hh"
#include "tests/support/toolstack/drivers.hh"

namespace vxs::scenario {

using support::Device;

/// Runs the hotplug script for a new device and returns true on success. A vif script runs in a
/// private network namespace that contains the bridge xenbr0. If `use_real_script` is false or the
/// real scripts cannot run on this machine, a process with the script's name writes the same nodes
/// instead.
bool run_script(Host& host, const Device& device, bool use_real_script);

/// Returns true if the real scripts can run on this machine.
[[nodiscard]] bool has_real_scripts();

}  // namespace vxs::scenario
