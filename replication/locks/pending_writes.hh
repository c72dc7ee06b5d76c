// Determines when a guest's last writes to a disk have completed. blkback reports Closed without
// waiting for them, and a host that has lost its storage paths may queue them indefinitely.
//
// A device's `inflight` counter alone does not show that. It omits the requests that multipath has
// requeued, those that a suspended device-mapper device has deferred, and all requests while
// `iostats` is off. A read and a flush wait in the same queues, so they precede each count. The
// counters of lower devices are of no use, because they include the writes of other VMs.
#pragma once

#include <filesystem>

namespace vxs::replication {

/// Turns on `iostats` if `path` is a block device.
void enable_request_counters(const std::filesystem::path& path,
                             const std::filesystem::path& sysfs = "/sys");

/// Returns whether no write to a block device, or to an image file and its loop devices, is
/// pending. Returns false if a counter is unreadable or a flush fails. Blocks for as long as the
/// storage does.
[[nodiscard]] bool flush_pending_writes(const std::filesystem::path& path,
                                        const std::filesystem::path& sysfs = "/sys");

}  // namespace vxs::replication
