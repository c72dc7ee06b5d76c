// Reads the command name and parent of a socket client's process from /proc.
#pragma once

#include <sys/types.h>

#include <array>
#include <chrono>
#include <future>
#include <string>
#include <utility>

#include "store/base/descriptor.hh"

namespace vxs::process {

/// Returns /proc/PID/comm, which is at most 15 arbitrary bytes, or "" if it cannot be read.
[[nodiscard]] std::string read_command_name(pid_t pid);

/// Names interpreters, such as bash or python3, after their scripts. Not thread-safe.
///
/// Reading /proc/PID/cmdline takes the process's memory lock, which a page fault on a hung file
/// system can hold indefinitely. It is therefore read on another thread. After a timeout,
/// interpreters keep their own names until that thread has finished.
class ScriptNames {
 public:
  ScriptNames() = default;
  explicit ScriptNames(std::string proc_dir) : proc_dir_(std::move(proc_dir)) {}

  /// Returns the start of the script's file name, or else `command`, the name of the process. Waits
  /// for at most 250 ms, and reuses a result that is younger than `max_age`.
  [[nodiscard]] std::string resolve(
      pid_t pid, std::string command,
      std::chrono::milliseconds max_age = std::chrono::milliseconds(100));
  /// Returns true if resolve() has just found `pid` to be a shell with the option -c. `name` is the
  /// result of that call.
  [[nodiscard]] bool is_inline_shell(pid_t pid, const std::string& name) const;

 private:
  struct Entry {
    pid_t pid = 0;
    std::string command, script;
    std::chrono::steady_clock::time_point read_at;
    bool is_inline_shell = false;
  };

  [[nodiscard]] std::string read_arguments(pid_t pid);

  std::string proc_dir_ = "/proc";
  std::array<Entry, 16> recent_;
  std::future<std::string> arguments_;  ///< Valid only after a timeout.
};

/// Combines read_command_name() and ScriptNames. It is faster for repeated calls with one pid, such
/// as that of a script that starts many clients. It keeps the last file open instead of caching the
/// command, so it notices an exec or the reuse of a pid. Not thread-safe.
class CommandNameReader {
 public:
  [[nodiscard]] std::string read(pid_t pid);
  [[nodiscard]] ScriptNames& scripts() noexcept { return scripts_; }

 private:
  pid_t pid_ = 0;
  Descriptor file_;
  ScriptNames scripts_;
};

/// Returns the parent's pid, or 0 if the process has no parent or has exited.
[[nodiscard]] pid_t read_parent_pid(pid_t pid);

/// Describes the parent of process `pid` and the session in which both run, for example "login=1000
/// unit=ssh.service pid=790 command=vif-bridge":
/// - `login` is the uid of the user who logged in, which `sudo` does not change.
/// - `unit` is the systemd unit.
/// - `pid` and `command` describe the parent, skipping wrappers such as `timeout`. `command` is
///   escaped and always comes last.
///
/// Fields that are not available in /proc are omitted. Returns "" if the process has exited or its
/// pid has been reused by a user other than `uid`.
[[nodiscard]] std::string describe_parent(pid_t pid, uid_t uid, CommandNameReader& parent_names);

struct CallingProcess {
  pid_t pid = 0;
  std::string command{};  ///< At most 15 arbitrary bytes. Empty if unknown.
};

/// Returns the program that runs process `pid`, which is unknown for a child of init. It skips the
/// same wrappers as describe_parent(), and also the `sh -c` that system(3) starts.
///
/// The client waits during this call, because its ancestors may exit once it has a reply. The
/// callers of up to one request in 16 are sampled, so the cost decides the tail latency of short
/// connections. The function therefore reads one file per ancestor, and reuses the name of a script
/// for five seconds: a thread for ScriptNames costs about as much as a whole connection.
[[nodiscard]] CallingProcess find_calling_process(pid_t pid, ScriptNames& scripts);

}  // namespace vxs::process
