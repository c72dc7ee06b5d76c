// `vxs why`, which `vxs report` also runs.
#pragma once

#include <string>
#include <vector>

#include "tools/vxs/context/context.hh"

namespace vxs::tools {

struct WhyOptions {
  std::string vm;                   ///< default: list the problems of all VMs
  std::vector<std::string> device;  ///< one or two words ("vif0", "vif 0"); default: all devices
  std::string at, since;
};

/// Returns the exit code.
int run(Context& context, const WhyOptions& options);

}  // namespace vxs::tools
