// The pid file (conformance I5, I8).
#pragma once

#include <sys/types.h>

#include <string>

#include "daemon/host/process/file_lock.hh"
#include "daemon/host/process/start_error.hh"

namespace vxs::process {

/// Locked from open() on, so that a second instance is told who holds it.
class PidFile {
 public:
  /// Creates the file (0600), or takes it with what it says: that may be the pid of a daemon that
  /// does not lock it, as the stock ones. Errors: held by another process; system calls.
  /// `kept`: as FileLock::acquire() has it.
  [[nodiscard]] static StartResult<PidFile> open(const std::string& path, Descriptor kept = {});

  /// Empties the file until publish(). Call it when no other daemon serves here.
  [[nodiscard]] StartResult<void> clear();

  /// Leaves the file as it was before open(). Call it when another daemon serves here.
  void leave() noexcept;

  /// Writes `pid`, decimal and a newline, by one write: a launcher that finds bytes finds all. Call
  /// it when the socket listens.
  [[nodiscard]] StartResult<void> publish(pid_t pid);

  [[nodiscard]] int fd() const noexcept { return lock_.fd(); }

  /// For an orderly end: removes the file (the launcher refuses to start while one is there, I5),
  /// unless it is another daemon's by then.
  void remove() noexcept;

 private:
  PidFile(std::string path, FileLock lock) : path_(std::move(path)), lock_(std::move(lock)) {}
  std::string path_;
  FileLock lock_;
};

}  // namespace vxs::process
