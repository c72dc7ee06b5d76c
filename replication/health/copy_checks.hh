// Checks that the history servers have current copies of the hosts' histories.
#pragma once

#include <vector>

#include "daemon/client/pool_status.hh"
#include "replication/copies/inventory.hh"
#include "replication/health/change_tracker.hh"
#include "replication/vms/pool_vms.hh"

namespace vxs::replication {

/// Ignores the members that are down, which check_hosts() reports.
void check_host_copies(const CopySurvey& survey, const std::vector<PoolStore>& live_hosts,
                       ChangeTracker& tracker, client::PoolStatus& status);

}  // namespace vxs::replication
