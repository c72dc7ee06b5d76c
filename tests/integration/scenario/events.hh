// Activity on the simulated host other than VM starts, for the tests to investigate.
#pragma once

#include <memory>
#include <vector>

#include "tests/integration/scenario/vm.hh"

namespace vxs::scenario {

/// Simulates these events, in which web1 and web2 are VMs and the other names are dom0 processes:
/// - netadmin moves the vif of web1 to bridge xenbr7.
/// - A transaction of xenopsd fails because xl changes a node that the transaction has read.
/// - web2 writes its data/load node 20 times per second for ten seconds.
/// - tidy revokes web2's access to its data directory.
/// - backupd creates /tool/backup with a node that web1 may read, and cleanup removes the
///   directory.
///
/// `vms` contains the VMs from starts.hh, in start order.
void simulate_events(Host& host, const std::vector<std::unique_ptr<Vm>>& vms);

}  // namespace vxs::scenario
