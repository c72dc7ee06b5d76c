// `vxs why`, which `vxs report` also runs.
#pragma once

#include <string>
#include <vector>

#include "tools/vxs/context/context.hh"

namespace vxs::tools {

struct WhyOptions {
  std::string vm;
  std::vector<std::string> device;  ///< one or two words ("vif0", "vif 0"); default: all devices
};

/// Returns the exit code.
int run(Context& context, const WhyOptions& options);

}  // namespace vxs::tools
