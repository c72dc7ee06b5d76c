// Detects that the state or journal directory was removed while the daemon is running. Another
// daemon may then have created and locked a new directory at the same path.
#pragma once

#include <mutex>
#include <optional>
#include <string>

#include "daemon/host/process/file_lock.hh"
#include "daemon/host/process/instance.hh"
#include "store/base/result.hh"

namespace vxs::process {

class LockedDirectory {
 public:
  /// `lock_fd` is this process's lock on the directory (instance.hh), or -1 if it has none. It must
  /// stay open. Does not access the directory.
  LockedDirectory(std::string path, DirectoryKind kind, int lock_fd)
      : path_(std::move(path)), kind_(kind), lock_fd_(lock_fd) {}

  [[nodiscard]] const std::string& path() const noexcept { return path_; }
  /// Returns true if the path still refers to the locked directory. Thread-safe.
  [[nodiscard]] bool is_owned() const;
  /// Creates the directory if it is missing and locks it. The contents of the removed directory are
  /// not restored. Fails if another process holds the lock or a system call fails.
  [[nodiscard]] Result<void> reacquire();
  /// The descriptor of the newest lock, or -1. Thread-safe.
  [[nodiscard]] int lock_fd() const;

 private:
  const std::string path_;
  const DirectoryKind kind_;
  mutable std::mutex mutex_;
  std::optional<FileLock> lock_;  ///< taken by reacquire(); guarded by mutex_
  int lock_fd_;                   ///< guarded by mutex_
};

}  // namespace vxs::process
