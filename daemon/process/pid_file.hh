// The pid file (conformance I5, I8).
#pragma once

#include <sys/types.h>

#include <string>

#include "daemon/process/file_lock.hh"
#include "store/base/result.hh"

namespace vxs::process {

/// The file is locked from open() onwards, so that a second instance can identify the holder.
class PidFile {
 public:
  /// Opens and locks the file, creating it with mode 0600 if necessary. Existing contents are
  /// preserved because they may be the pid of a running daemon that does not hold the lock, such as
  /// a stock daemon. See FileLock::acquire() for `inherited`. Fails if another process holds the
  /// lock or a system call fails.
  [[nodiscard]] static Result<PidFile> open(const std::string& path, Descriptor inherited = {});

  /// Truncates the file, which stays empty until publish(). Call this once it is certain that no
  /// other daemon is running.
  [[nodiscard]] Result<void> clear();

  /// Undoes open() by removing the file if it is empty. Call this if another daemon is running.
  void remove_if_empty() noexcept;

  /// Writes `pid` in decimal, followed by a newline. Uses a single write, so that Xen's
  /// launch-xenstore script never reads a partial pid. Call this once the socket is listening.
  [[nodiscard]] Result<void> publish(pid_t pid);

  /// Switches to a new file at the same path.
  void replace(FileLock lock) { lock_ = std::move(lock); }
  [[nodiscard]] int fd() const noexcept { return lock_.fd(); }

  /// Removes the file on a clean shutdown, because launch-xenstore does not start a daemon while
  /// the file exists (I5). Does nothing if another daemon has replaced the file.
  void remove() noexcept;

 private:
  PidFile(std::string path, FileLock lock) : path_(std::move(path)), lock_(std::move(lock)) {}
  std::string path_;
  FileLock lock_;
};

/// Removes the pid file that is open as `fd`, if it is empty. The supervisor calls this, because
/// PidFile::remove() only empties a file that the confined daemon may not remove.
void remove_emptied_pid_file(int fd);

}  // namespace vxs::process
