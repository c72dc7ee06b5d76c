// Restricts file access and signals with Landlock. See landlock(7).
#pragma once

#include <cstdint>
#include <string>
#include <vector>

namespace vxs::confinement {

enum class Access : std::uint8_t {
  kRead,  ///< Read files and list directories.
  kOwn,   ///< Also write, create, remove and move files and directories.
  kRun,   ///< Like kRead, and execute programs.
  kLink,  ///< Like kOwn, and create symbolic links.
};

/// Access to one file, or to everything below a directory.
struct Grant {
  std::string path;
  Access access;
  int directory = -1;  ///< An open directory to use instead of `path`. It is not accessed.
};

struct LandlockResult {
  bool files = false;
  bool signals = false;
};

/// Denies the calling thread all file access except `grants`, and all signals to processes other
/// than its own. Ignores paths that cannot be opened. Descriptors that are
/// already open are unaffected. Requires no_new_privs. Returns what the kernel enforces.
[[nodiscard]] LandlockResult restrict_files(const std::vector<Grant>& grants);

}  // namespace vxs::confinement
