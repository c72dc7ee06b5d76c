// Selects the failures that `vxs status` and the metrics announce. It applies the diagnosis of
// `vxs why` to the few VMs that may have failed to start, or crashed, within the last hour.
#pragma once

#include <vector>

#include "store/base/result.hh"
#include "tools/vxs/health/health_snapshot.hh"

namespace vxs::tools {

/// Returns at most one failure for each name, most recently started first. With Publish::kNo, reads
/// only what the history has published. Returns nothing if another problem says why the history
/// cannot be read.
/// Errors: kIo, kDamaged.
[[nodiscard]] Result<std::vector<FailedVm>> find_failed_vms(const HealthSnapshot& health,
                                                            client::Publish publish);

}  // namespace vxs::tools
