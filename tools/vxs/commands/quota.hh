// `vxs quota`, which `vxs report` also runs.
#pragma once

#include <string>

#include "tools/vxs/context/context.hh"

namespace vxs::tools {

struct QuotaOptions {
  std::string domain;  ///< a VM; default: all domains
};

/// Returns the exit code.
int run(Context& context, const QuotaOptions& options);

}  // namespace vxs::tools
