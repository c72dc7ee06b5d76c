// Acquires the resources that only one daemon may use at a time: the directory locks, the pid file
// and the socket.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "daemon/config/config.hh"
#include "daemon/process/file_lock.hh"
#include "daemon/process/journal_directory.hh"
#include "daemon/process/listen_socket.hh"
#include "daemon/process/pid_file.hh"
#include "store/base/result.hh"

namespace vxs::process {

enum class DirectoryKind : std::uint8_t { kState, kJournal };

/// Returns the path that FileLock locks for `directory`. The state directory has no lock file,
/// because closing that file would block while its file system is not responding.
[[nodiscard]] inline std::string lock_path(const std::string& directory, DirectoryKind kind) {
  return directory + '/' + (kind == DirectoryKind::kJournal ? kLockName : "");
}

/// Names under which the supervisor stores the lock descriptors. The supervisor shares the locks
/// with the daemon, so that no other instance can take them during a restart.
inline constexpr const char* kStateLock = "lock-state";
inline constexpr const char* kJournalLock = "lock-journal";
inline constexpr const char* kPidFileLock = "lock-pid-file";
inline constexpr const char* kSocketLock = "lock-socket";
inline constexpr const char* kInstanceLocks[] = {kStateLock, kJournalLock, kPidFileLock,
                                                 kSocketLock};
/// Replaces kStateLock in InheritedLocks if that lock may belong to another directory.
inline constexpr const char* kUncheckedStateLock = "lock-state-unchecked";

/// Lock descriptors received from the supervisor, keyed by the names above.
using InheritedLocks = std::map<std::string, Descriptor>;

/// Locks on the state and journal directories.
struct DirectoryLocks {
  Result<FileLock> state;  ///< holds an error if the state directory is unusable
  FileLock journal;
  /// True if the state directory was not accessed, because its lock was inherited.
  bool is_state_inherited = false;

  /// Creates and locks both directories. Fails if another process has locked either of them, or if
  /// the journal directory cannot be created or written. After a crash, when `inherited` contains
  /// the journal lock, a state directory locked by another process is not fatal and the daemon
  /// continues without it. An empty Config::state_dir stands for one that must not be accessed.
  [[nodiscard]] static Result<DirectoryLocks> acquire(const config::Config& config,
                                                      InheritedLocks& inherited);
};

/// Owns the daemon's exclusive resources. Acquire it before opening the journal. Clients can
/// connect from then on, so during recovery they wait in the listen queue instead of failing.
class Instance {
 public:
  /// Creates the directories, locks the state directory, journal directory and pid file, and opens
  /// the socket. `inherited` and `locks` are the socket and locks received from the supervisor, if
  /// any. Error messages name the resource and the pid and command line of its holder.
  ///
  /// If the socket is inherited, clients are already waiting, so only a problem with the journal
  /// directory is fatal. Other problems are reported by state_lock() and lock_errors().
  [[nodiscard]] static Result<Instance> acquire(const config::Config& config,
                                                BoundSocket inherited = {},
                                                InheritedLocks locks = {});

  /// The listening socket. It is non-blocking and remains owned by this object.
  [[nodiscard]] int listen_fd() const noexcept { return socket_.fd(); }
  [[nodiscard]] ListenSocket& socket() noexcept { return socket_; }

  /// Returns the descriptor for every lock name, or -1 if that lock is not held. The descriptors
  /// remain owned by this object.
  [[nodiscard]] std::map<std::string, int> locks() const;

  /// Holds an error if the state directory cannot be locked.
  [[nodiscard]] const Result<FileLock>& state_lock() const noexcept { return directories_.state; }

  /// Returns the locked state directory, or -1.
  [[nodiscard]] int state_fd() const noexcept { return state_lock() ? state_lock()->fd() : -1; }
  [[nodiscard]] int journal_lock_fd() const noexcept { return directories_.journal.fd(); }
  /// Returns true if the previous daemon has passed on the state directory. This daemon then starts
  /// without accessing that file system, which may not be responding.
  [[nodiscard]] bool is_state_inherited() const noexcept { return directories_.is_state_inherited; }

  /// Error messages for the pid file and socket locks that could not be reacquired after a crash.
  /// This happens if the file was deleted and another process created and locked a new one.
  [[nodiscard]] const std::vector<std::string>& lock_errors() const noexcept {
    return lock_errors_;
  }

  /// Writes `pid`, the process that should receive signals, to the pid file if one is configured.
  /// Call this once the daemon is ready to serve requests.
  [[nodiscard]] Result<void> publish_pid(pid_t pid);

  /// Switches to a new pid file at the same path. REQUIRES: a pid file is locked.
  void replace_pid_file(FileLock lock) { pid_file_->replace(std::move(lock)); }

  /// Cleans up after a failed start: removes the pid file unless it contains the pid of another
  /// process.
  void abort_start() noexcept;

  /// Removes the pid file on a clean shutdown.
  void remove_pid_file() noexcept;

 private:
  Instance(DirectoryLocks directories, std::optional<PidFile> pid_file, ListenSocket socket,
           std::vector<std::string> lock_errors)
      : directories_(std::move(directories)),
        pid_file_(std::move(pid_file)),
        socket_(std::move(socket)),
        lock_errors_(std::move(lock_errors)) {}
  DirectoryLocks directories_;
  std::optional<PidFile> pid_file_;
  ListenSocket socket_;
  std::vector<std::string> lock_errors_;
};

}  // namespace vxs::process
