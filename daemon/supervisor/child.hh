// Starting, signalling and reaping the supervisor's children.
#pragma once

#include <sys/types.h>

#include <optional>
#include <string>
#include <vector>

#include "store/base/descriptor.hh"
#include "store/base/result.hh"
#include "store/base/subprocess.hh"

namespace vxs::supervisor {

/// An executable that is held open, so that a restart runs the same binary even if the package has
/// been upgraded since.
class Binary {
 public:
  /// Fails if `file` is not executable.
  [[nodiscard]] static Result<Binary> open(const std::string& file);
  /// Takes ownership of an executable that is already open.
  explicit Binary(Descriptor fd);
  [[nodiscard]] int fd() const noexcept { return fd_.get(); }
  /// Returns the path at which the executable was installed. It may now name another file.
  [[nodiscard]] const std::string& path() const noexcept { return path_; }
  /// Returns true if path() no longer names this executable.
  [[nodiscard]] bool is_replaced() const noexcept;
  /// Runs the executable with --version, and waits for up to five seconds. If it exits with an
  /// error, as when a shared library is missing, Error::code is ENOEXEC and the message includes
  /// its output. Any other error, such as a timeout, may be temporary.
  [[nodiscard]] Result<void> check_loadable() const;

 private:
  std::string path_;
  Descriptor fd_;
};

/// The daemon's process name, regardless of the name of its executable. Support tools locate the
/// daemon with `pidof xenstored` and expect a single pid, so the supervisor runs under the name of
/// its own executable.
inline constexpr const char* kDaemonName = "xenstored";

/// A handle to a process. It refers to the process by descriptor, which makes it immune to pid
/// reuse. Destroying the handle does not terminate the process.
class Child {
 public:
  Child() = default;

  /// Starts `binary` with `arguments`, replacing argv[0] with kDaemonName. No signals are blocked
  /// or ignored in the child. It inherits the resource limits, oom_score_adj and environment of
  /// this process. `channel` is the only descriptor that is passed on, and kRoleVariable holds
  /// its number.
  ///
  /// Fails if the process cannot be forked or monitored. If exec fails, the child prints an error
  /// to standard error and exits with status 127.
  [[nodiscard]] static Result<Child> start(const Binary& binary,
                                           const std::vector<std::string>& arguments, int channel);
  /// Starts any other program, with the same error handling.
  [[nodiscard]] static Result<Child> start(Subprocess::Options options);
  /// Monitors a process that this process did not start. A process that no longer exists is treated
  /// as having just exited. Fails if a system call fails.
  [[nodiscard]] static Result<Child> adopt(pid_t pid);

  [[nodiscard]] explicit operator bool() const noexcept { return static_cast<bool>(exit_fd_); }
  [[nodiscard]] pid_t pid() const noexcept { return pid_; }
  /// Returns a descriptor that becomes readable when the process exits.
  [[nodiscard]] int fd() const noexcept { return exit_fd_.get(); }
  void signal(int number) const noexcept;
  /// Returns true if fd() is readable.
  [[nodiscard]] bool has_exited() const noexcept;
  /// Returns true if a debugger has stopped the process. SIGSTOP alone does not count.
  [[nodiscard]] bool is_stopped_by_debugger() const;

  /// Returns the wait status and resets this handle. Call it once fd() is readable. Returns nullopt
  /// for an adopted process, because only the parent can obtain the status.
  [[nodiscard]] std::optional<int> reap();

 private:
  Child(pid_t pid, Descriptor exit_fd) : pid_(pid), exit_fd_(std::move(exit_fd)) {}
  pid_t pid_ = -1;
  Descriptor exit_fd_;  // Obtained from open_exit_fd().
};

/// Propagates changes to this process's resource limits and oom_score_adj to a running child.
/// launch-xenstore (conformance I5) and administrators intend these settings for the daemon, but
/// apply them to the published pid, which belongs to the supervisor.
class InheritedLimits {
 public:
  InheritedLimits();
  /// Applies the values that have changed since the last call to `child`. Values that this process
  /// is not permitted to set are skipped.
  void propagate(pid_t child);

 private:
  std::string oom_score_adj_;
  std::vector<std::pair<unsigned long, unsigned long>> limits_;
};

}  // namespace vxs::supervisor
