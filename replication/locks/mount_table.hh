// Locates files by the mount table alone. Accessing a network file system could block indefinitely.
#pragma once

#include <filesystem>
#include <set>
#include <string>
#include <vector>

namespace vxs::replication {

/// One line of proc_pid_mountinfo(5).
struct MountEntry {
  std::string device;  ///< "major:minor" in decimal
  std::string root, point, type, source;

  /// Returns whether only one host can mount the file system at a time.
  [[nodiscard]] bool is_local() const;
};

class MountTable {
 public:
  /// Reads the mounts of this process. `root` is a prefix for all paths, and empty except in tests.
  explicit MountTable(std::string root);

  /// Returns the mount that contains the absolute `path`, or nullptr if the table is unreadable.
  [[nodiscard]] const MountEntry* find(const std::string& path) const;
  /// Allows access to the file systems along `path`, on which the caller depends anyway.
  void allow(const std::string& path);
  /// Returns whether `mount`, which may be null, is local or has been allowed.
  [[nodiscard]] bool may_access(const MountEntry* mount) const;
  /// Normalises `path`, and resolves those of its symbolic links that may be accessed.
  [[nodiscard]] std::string resolve(std::filesystem::path path) const;

 private:
  std::string root_;
  std::vector<MountEntry> mounts_;
  std::set<std::string> allowed_devices_;
};

}  // namespace vxs::replication
