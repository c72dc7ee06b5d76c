// The supervised process.
#pragma once

#include <sys/types.h>

#include <optional>
#include <string>
#include <vector>

#include "daemon/host/process/descriptor.hh"
#include "daemon/host/process/start_error.hh"

namespace vxs::supervisor {

/// The binary of a command, held open so that a restart runs the same program, even if a package
/// was upgraded meanwhile.
class Binary {
 public:
  /// `file` is looked up in PATH if it has no slash. Errors: not found.
  [[nodiscard]] static process::StartResult<Binary> open(const std::string& file);
  /// Takes a program file that is open already.
  explicit Binary(process::Descriptor fd);
  [[nodiscard]] int fd() const noexcept { return fd_.get(); }
  [[nodiscard]] const std::string& path() const noexcept { return path_; }

 private:
  Binary(std::string path, process::Descriptor fd) : path_(std::move(path)), fd_(std::move(fd)) {}
  std::string path_;
  process::Descriptor fd_;
};

/// What the daemon is called in the list of processes, whatever its file: programs that collect
/// data for support look for a Xenstore by `pidof xenstored`, and want one pid. The supervisor has
/// the name of its own file.
inline constexpr const char* kDaemonName = "xenstored";

/// One process, by a descriptor that belongs to it, so that no other of the same pid is ever meant.
/// Not ended with this object.
class Child {
 public:
  Child() = default;

  /// Starts the binary with these arguments, the first of which becomes kDaemonName, no signal
  /// blocked and none ignored. It inherits what this process has (limits, oom_score_adj,
  /// environment) and `channel`, the only descriptor that is handed through; the environment names
  /// it. A binary that cannot be run shows as exit status 127, with a line on standard error.
  /// Errors: fork.
  [[nodiscard]] static process::StartResult<Child> start(const Binary& binary,
                                                         const std::vector<std::string>& arguments,
                                                         int channel);
  /// Takes over a process that this one did not start. A process that is gone counts as one that
  /// has just ended. Errors: system calls.
  [[nodiscard]] static process::StartResult<Child> adopt(pid_t pid);

  [[nodiscard]] explicit operator bool() const noexcept { return static_cast<bool>(end_); }
  [[nodiscard]] pid_t pid() const noexcept { return pid_; }
  /// Readable when the process has ended.
  [[nodiscard]] int fd() const noexcept { return end_.get(); }
  void signal(int number) const noexcept;

  /// After fd() became readable: the wait status; this object is none then. Nothing for an adopted
  /// one: only its parent is told how it ended.
  [[nodiscard]] std::optional<int> reap();

 private:
  Child(pid_t pid, process::Descriptor end) : pid_(pid), end_(std::move(end)) {}
  pid_t pid_ = -1;
  process::Descriptor end_;  // process::end_of()
};

/// Gives a running child the limits (all of setrlimit) and the oom_score_adj that were changed for
/// this process after the fork. launch-xenstore (conformance I5) and operators mean the daemon, but
/// know only the supervisor's pid.
class InheritedLimits {
 public:
  InheritedLimits();
  /// Passes on the values that changed since the last call. Skips those that it may not set.
  void pass_on(pid_t child);

 private:
  std::string oom_score_adj_;
  std::vector<std::pair<unsigned long, unsigned long>> limits_;
};

}  // namespace vxs::supervisor
