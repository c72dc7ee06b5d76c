// A lock file shared between the daemon and its supervisor.
#pragma once

#include <string>

#include "store/base/descriptor.hh"
#include "store/base/result.hh"

namespace vxs::process {

class HolderWaiter;

/// Returns true if `path` refers to the open file `fd`.
[[nodiscard]] bool is_same_file(int fd, const std::string& path) noexcept;

/// A write lock on a whole file. The lock belongs to the open file description (F_OFD_SETLK), so it
/// is held for as long as any process has the descriptor open. This lets the supervisor exclude
/// other instances while it restarts the daemon. The lock also conflicts with POSIX locks, such as
/// the one that C xenstored takes on its pid file (I8).
///
/// If the path ends in a slash, the directory itself is locked, with flock(). Unlike a regular
/// file, a directory can be closed while its file system is not responding, so that holding the
/// lock never prevents a process from exiting.
class FileLock {
 public:
  /// Opens `path`, creating it with mode 0600 if necessary, and locks it. `inherited` is a lock
  /// descriptor received from the supervisor; it is reused if `path` still refers to the same file.
  /// Waits if the current holder is exiting (lock_holder.hh).
  ///
  /// If a system call fails, Error::code is its errno. If another process holds the lock, the
  /// code is 0 and the message is "<resource> <path> is in use by pid …".
  [[nodiscard]] static Result<FileLock> acquire(const std::string& path,
                                                const std::string& resource,
                                                Descriptor inherited = {});
  /// Like acquire(), but never waits.
  [[nodiscard]] static Result<FileLock> try_acquire(const std::string& path,
                                                    const std::string& resource);
  /// Takes over a lock that was received from the supervisor, without accessing its file system.
  [[nodiscard]] static FileLock adopt(Descriptor inherited) {
    return FileLock(std::move(inherited));
  }

  /// Returns true if `path` still refers to the locked file. The file may have been deleted, and
  /// another daemon may have created and locked a new one at the same path.
  [[nodiscard]] bool is_at(const std::string& path) const noexcept;
  [[nodiscard]] int fd() const noexcept { return file_.get(); }
  [[nodiscard]] Descriptor take_descriptor() && noexcept { return std::move(file_); }

  /// Releases the lock for all processes that share the descriptor `fd`, without closing it. Does
  /// nothing if `fd` is -1.
  static void release(int fd) noexcept;

 private:
  [[nodiscard]] static Result<FileLock> acquire(const std::string& path,
                                                const std::string& resource, Descriptor inherited,
                                                HolderWaiter* waiter);
  explicit FileLock(Descriptor file) : file_(std::move(file)) {}
  Descriptor file_;
};

}  // namespace vxs::process
