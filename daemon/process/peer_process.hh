// Reads the command name and parent of a socket client's process from /proc.
#pragma once

#include <sys/types.h>

#include <string>

#include "store/base/descriptor.hh"

namespace vxs::process {

/// Returns /proc/PID/comm, which is at most 15 arbitrary bytes, or "" if it cannot be read. For an
/// interpreter such as bash or python3, returns the start of its script's file name instead.
[[nodiscard]] std::string read_command_name(pid_t pid);

/// Like read_command_name(), but faster for repeated calls with one pid, such as that of a script
/// that starts many clients. It keeps the last file open instead of caching the name, so the result
/// is still correct after an exec or the reuse of a pid. Not thread-safe.
class CommandNameReader {
 public:
  [[nodiscard]] std::string read(pid_t pid);

 private:
  pid_t pid_ = 0;
  Descriptor file_;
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
[[nodiscard]] std::string describe_parent(pid_t pid, uid_t uid);
/// As above, but reads the parent's name through `parent_names`.
[[nodiscard]] std::string describe_parent(pid_t pid, uid_t uid, CommandNameReader& parent_names);

}  // namespace vxs::process
