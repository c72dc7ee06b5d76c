// Finds the differences between what is installed on the host and what its daemon runs.
#pragma once

#include <string>
#include <vector>

#include "daemon/client/status.hh"

namespace vxs::tools {

struct PendingChange {
  std::string message, advice;  ///< As in Problem.
};

/// `socket` is the daemon's. Reads its configuration files, and asks how the host boots.
[[nodiscard]] std::vector<PendingChange> find_pending_changes(const client::Status& daemon,
                                                              const std::string& socket,
                                                              bool are_files_valid);

}  // namespace vxs::tools
