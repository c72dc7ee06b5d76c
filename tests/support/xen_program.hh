// Locates Xen's packaged programs, which are installed in a versioned directory.
#pragma once

#include <glob.h>

#include <string>

namespace vxs::support {

/// Returns the path of a program, such as /usr/lib/xen-4.17/bin/xenstored. Picks the oldest version
/// if several are installed. If the program is not found, returns the glob pattern.
inline std::string xen_program(const std::string& name) {
  const std::string pattern = "/usr/lib/xen-4.*/bin/" + name;
  glob_t found{};
  if (::glob(pattern.c_str(), 0, nullptr, &found) != 0) return pattern;
  std::string path = found.gl_pathv[0];
  ::globfree(&found);
  return path;
}

}  // namespace vxs::support
