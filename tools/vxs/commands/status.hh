// `vxs status`, which `vxs report` also runs.
#pragma once

#include "tools/vxs/context/context.hh"

namespace vxs::tools {

struct StatusOptions {
  bool all = false;      ///< print every problem and every status field
  bool history = false;  ///< print only the reach, size and limits of the history
};

/// Returns the exit code.
int run(Context& context, const StatusOptions& options);

}  // namespace vxs::tools
