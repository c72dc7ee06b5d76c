// `vxs diff --starts`: compares the start-up of two domain instances, typically a successful one
// and a failed one.
#pragma once

#include <string>

#include "tools/vxs/context/context.hh"

namespace vxs::tools {

/// Takes the results of open_history(), and two VM arguments. Returns the exit code.
int diff_starts(Context& context, const reader::Repository& repository, bool is_current,
                const std::string& first_vm, const std::string& second_vm);

}  // namespace vxs::tools
