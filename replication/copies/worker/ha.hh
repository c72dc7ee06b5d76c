// The steps that only the HA store needs, because a daemon may continue its copies.
#pragma once

#include <string>
#include <vector>

#include "replication/copies/worker/manifest.hh"

namespace vxs::replication::copy_worker {

/// Appends the lines of CopyWorker::describe().
[[nodiscard]] Result<void> describe_history(const std::string& repository,
                                            std::vector<std::string>& lines);
/// Starts an epoch that has no matching value, so that the newest tree outlasts the redaction.
[[nodiscard]] Result<void> start_redacted_epoch(const std::string& repository, const Rules& rules);

}  // namespace vxs::replication::copy_worker
