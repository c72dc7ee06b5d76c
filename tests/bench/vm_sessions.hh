#pragma once
// Sessions that start and stop VMs using only socket connections, without guest rings.

#include <memory>

#include "tests/bench/workload.hh"

namespace vxs::bench {

// One client starts ten VMs sequentially on a host with `existing_vms` other VMs. The ten VMs are
// then removed, which is not measured. An operation is one VM start.
[[nodiscard]] std::unique_ptr<Session> make_vm_start(unsigned existing_vms);

// Starts `vms` VMs concurrently, each on a separate connection and with retries on EAGAIN, and then
// stops them concurrently. An operation is one start plus one stop.
[[nodiscard]] std::unique_ptr<Session> make_parallel_start(unsigned vms);

}  // namespace vxs::bench
