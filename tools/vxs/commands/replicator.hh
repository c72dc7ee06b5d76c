// Runs the commands that vxenstored-replicate implements, so that vxs does not depend on gRPC.
#pragma once

#include <string>
#include <vector>

#include "tools/vxs/context/context.hh"

namespace vxs::tools {

/// Replaces this process with `vxenstored-replicate COMMAND ARGUMENTS...`, passing on --config and
/// --json. Returns an exit code only if that fails.
int execute_replicator(const Context& context, const std::string& command,
                       const std::vector<std::string>& arguments);

}  // namespace vxs::tools
