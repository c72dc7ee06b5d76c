// `vxs vms`, which `vxs report` also runs.
#pragma once

#include <cstdint>
#include <string>

#include "tools/vxs/context/context.hh"

namespace vxs::tools {

struct VmsOptions {
  std::string vm;  ///< default: all VMs
  std::string since, at;
  std::uint64_t limit = 0;  ///< 0: no limit
  bool orphans = false;     ///< list only VMs with orphaned nodes
  bool names = false;       ///< print only the names
};

/// Returns the exit code.
int run(Context& context, const VmsOptions& options);

}  // namespace vxs::tools
