// Limits the files that the supervisor creates for the daemon.
//
// The supervisor does not know the daemon's configuration. The daemon therefore lists the paths in
// a sealed memfd while it is still root, and attaches that to each request. Only root can create a
// memfd that root owns.
#pragma once

#include <set>
#include <string>

#include "store/base/descriptor.hh"
#include "store/base/result.hh"

namespace vxs::supervisor {

/// All paths are absolute.
struct Permit {
  std::string log_directory;  ///< Created on demand (I12).
  /// A path that ends in a slash covers everything below it.
  std::set<std::string> paths;

  /// Does not access any file system, so symbolic links are not resolved.
  [[nodiscard]] bool covers(const std::string& path) const;

  [[nodiscard]] Result<Descriptor> seal() const;
  /// Returns an empty permit unless a process of the caller's user created `fd` with seal().
  [[nodiscard]] static Permit read(int fd);
};

}  // namespace vxs::supervisor
