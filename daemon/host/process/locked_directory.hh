// Detects that the state or journal directory was removed while the daemon is running. Another
// daemon may then have created and locked a new directory at the same path.
#pragma once

#include <cstdint>
#include <mutex>
#include <optional>
#include <string>

#include "daemon/host/process/file_lock.hh"
#include "store/base/result.hh"

namespace vxs::process {

class LockedDirectory {
 public:
  /// `path` is a directory that this process has already locked (instance.hh), or one that cannot
  /// be locked.
  explicit LockedDirectory(std::string path);

  [[nodiscard]] const std::string& path() const noexcept { return path_; }
  /// Returns true if the path still refers to the locked directory. Thread-safe; makes one system
  /// call.
  [[nodiscard]] bool is_owned() const;
  /// Creates the directory if it is missing and locks it. The contents of the removed directory are
  /// not restored. Never blocks. Fails if another process holds the lock or a system call fails.
  [[nodiscard]] Result<void> reacquire();
  /// The descriptor of the lock taken by reacquire(), to be stored by the supervisor, or -1 if
  /// reacquire() has not taken one.
  [[nodiscard]] int lock_fd() const noexcept { return lock_ ? lock_->fd() : -1; }

 private:
  /// Identifies the lock file, whose inode cannot be reused while it is open. All zeros if the file
  /// does not exist.
  struct FileId {
    std::uint64_t device = 0;
    std::uint64_t inode = 0;
    friend bool operator==(const FileId&, const FileId&) = default;
  };
  [[nodiscard]] FileId stat_lock_file() const;

  const std::string path_;
  const std::string lock_path_;
  std::optional<FileLock> lock_;
  mutable std::mutex mutex_;
  FileId file_id_;  ///< guarded by mutex_
};

}  // namespace vxs::process
