// Helpers for preloading libfakexen.so (tests/fakexen) into a daemon under test.
#pragma once

#include <string>

#include "tests/support/child_process.hh"

namespace vxs::support {

// Returns the path of this build's library. Throws std::runtime_error if VXS_BUILD_DIR is not set.
std::string fakexen_library();

// Disables ASan's link order check, which would reject a library that is preloaded ahead of the
// ASan runtime.
void disable_asan_link_order_check(Command& command);

// Configures `command` to run on the fake machine in `directory`.
void preload_fakexen(const std::string& directory, Command& command);

}  // namespace vxs::support
