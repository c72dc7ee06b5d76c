// The life of the process that a user, a launcher or a stock daemon starts. It becomes the
// supervisor, and runs its own binary again as the daemon (docs/explanation/architecture.md,
// "Supervisor").
#pragma once

#include <string>
#include <vector>

#include "daemon/supervisor/protocol/role.hh"

namespace vxs::daemon {

/// Returns the exit status. `arguments` includes argv[0].
[[nodiscard]] int run_supervisor(std::vector<std::string> arguments, supervisor::Role role);

}  // namespace vxs::daemon
