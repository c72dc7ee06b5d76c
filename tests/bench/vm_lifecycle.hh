#pragma once
// The requests that a toolstack sends to start and stop a VM with three vbds and one vif, modelled
// on xapi. A start takes 123 requests in 6 transactions, including TRANSACTION_START and
// TRANSACTION_END.

#include <cstddef>
#include <vector>

#include "tests/bench/block_script.hh"

namespace vxs::bench {

inline constexpr std::size_t kVmStartRequests = 123;

// Returns one transaction that creates the domain's directories, one with six writes under the
// domain path, and one for each device.
[[nodiscard]] std::vector<Block> vm_start_blocks(unsigned domid);

// Returns a transaction that requests the shutdown, followed by a non-transactional block that
// removes the devices and directories.
[[nodiscard]] std::vector<Block> vm_stop_blocks(unsigned domid);

}  // namespace vxs::bench
