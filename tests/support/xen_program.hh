// Locates Xen's packaged programs, which are installed in a versioned directory.
#pragma once

#include <glob.h>

#include <string>

#include "tests/support/daemon_ready.hh"
#include "tests/support/prerequisites.hh"

namespace vxs::support {

/// Returns the path of a program, such as /usr/lib/xen-4.17/bin/xenstored, from the oldest
/// installed version, or else from the package that tools/check has unpacked. Skips the test if
/// there is none (prerequisites.hh).
inline std::string xen_program(const std::string& name) {
  const std::string pattern =
      "{," + required_env("VXS_BUILD_DIR") + "/xen-utils}/usr/lib/xen-4.*/bin/" + name;
  glob_t found{};
  if (::glob(pattern.c_str(), GLOB_BRACE, nullptr, &found) != 0) missing_package("xen-utils");
  std::string path = found.gl_pathv[0];
  ::globfree(&found);
  return path;
}

/// Skips the test unless those programs are available.
inline void require_xen_utils() { (void)xen_program("xenstored"); }

/// Skips the test unless they are installed, together with Xen's scripts.
inline void require_installed_xen_utils() {
  if (!xen_program("xenstored").starts_with("/usr/lib/")) missing_package("xen-utils");
}

}  // namespace vxs::support
