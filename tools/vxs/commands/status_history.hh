// `vxs status --history`.
#pragma once

#include "store/base/result.hh"
#include "tools/vxs/context/context.hh"

namespace vxs::tools {

/// Prints how far back the history reaches, and estimates its retention period. Errors: kNotFound,
/// and those of open_history().
[[nodiscard]] Result<void> print_history_status(Context& context);

}  // namespace vxs::tools
