// Locates the helper programs and preloaded libraries that the tests build.
#pragma once

#include <string>

#include "tests/support/daemon_ready.hh"

namespace vxs::support {

/// Returns the absolute path of a helper, such as "fake_daemon" or "libslow_disk.so". A test
/// program must list its helpers under RUNS in its CMakeLists.txt.
inline std::string helper_path(const std::string& name) {
  return required_env("VXS_BUILD_DIR") + "/tests/bin/" + name;
}

}  // namespace vxs::support
