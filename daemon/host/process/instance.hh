// Everything of which there may be one user only: locks, pid file, socket.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "daemon/host/config/config.hh"
#include "daemon/host/process/file_lock.hh"
#include "daemon/host/process/listen_socket.hh"
#include "daemon/host/process/pid_file.hh"
#include "daemon/host/process/start_error.hh"

namespace vxs::process {

/// Name of the lock file in the state and in the journal directory.
inline constexpr const char* kLockName = ".lock";

/// The names under which the supervisor keeps the locks. It holds them together with the daemon, so
/// that no other instance gets them while it starts the daemon again.
inline constexpr const char* kStateLock = "lock-state";
inline constexpr const char* kJournalLock = "lock-journal";
inline constexpr const char* kPidFileLock = "lock-pid-file";
inline constexpr const char* kSocketLock = "lock-socket";

/// Descriptors of locks by these names.
using KeptLocks = std::map<std::string, Descriptor>;

/// State and journal directory, made and locked.
struct DirectoryLocks {
  StartResult<FileLock> state;  ///< error: why the state directory cannot be used
  FileLock journal;

  /// Errors: another process uses one of them; the journal's cannot be made or written. A daemon
  /// that follows a dead one, and has its lock of the journal in `kept`, goes on without the state
  /// directory.
  [[nodiscard]] static StartResult<DirectoryLocks> acquire(const config::Config& config,
                                                           KeptLocks& kept);
};

/// Take it before the journal is opened. Clients can connect from then on: they wait in the queue
/// during recovery instead of failing.
class Instance {
 public:
  /// Prepares the directories, locks state directory, journal directory and pid file, and opens the
  /// socket. `kept` and `locks` are the socket and the locks that a supervisor kept, if any.
  /// Errors: name the resource and the process that holds it (pid and command line). With a `kept`
  /// socket clients are waiting, so only trouble with the journal is an error: see state_lock() and
  /// lost().
  [[nodiscard]] static StartResult<Instance> acquire(const config::Config& config,
                                                     KeptSocket kept = {}, KeptLocks locks = {});

  /// Non-blocking; stays owned by this object.
  [[nodiscard]] int listen_fd() const noexcept { return socket_.fd(); }
  [[nodiscard]] ListenSocket& socket() noexcept { return socket_; }

  /// All names of locks, and their descriptors, which stay owned by this object; -1: there is none.
  [[nodiscard]] std::map<std::string, int> locks() const;

  /// Error: why nothing can be written to the state directory.
  [[nodiscard]] const StartResult<FileLock>& state_lock() const noexcept {
    return directories_.state;
  }

  /// Which of pid file and socket lock this daemon could not get again after a death, and why: the
  /// file had been removed, and another process made its own.
  [[nodiscard]] const std::vector<std::string>& lost() const noexcept { return lost_; }

  /// Writes the pid file, if one is configured: the pid that signals go to. Call it when requests
  /// can be answered.
  [[nodiscard]] StartResult<void> publish_pid(pid_t pid);

  /// For a start that failed: there is no pid file, unless it names who goes on.
  void leave() noexcept;

  /// For an orderly end: removes the pid file.
  void retire() noexcept;

 private:
  Instance(DirectoryLocks directories, std::optional<PidFile> pid_file, ListenSocket socket,
           std::vector<std::string> lost)
      : directories_(std::move(directories)),
        pid_file_(std::move(pid_file)),
        socket_(std::move(socket)),
        lost_(std::move(lost)) {}
  DirectoryLocks directories_;
  std::optional<PidFile> pid_file_;
  ListenSocket socket_;
  std::vector<std::string> lost_;
};

}  // namespace vxs::process
