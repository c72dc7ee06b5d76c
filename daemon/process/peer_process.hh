// Reads the command name and parent of a socket client's process from /proc.
#pragma once

#include <sys/types.h>

#include <string>

namespace vxs::process {

/// Returns /proc/PID/comm, which is at most 15 arbitrary bytes, or "" if it cannot be read.
[[nodiscard]] std::string read_command_name(pid_t pid);

/// Returns the parent's pid, or 0 if the process has no parent or has exited.
[[nodiscard]] pid_t read_parent_pid(pid_t pid);

/// Describes the parent of process `pid` and the session in which both run, for example "login=1000
/// unit=ssh.service pid=790 command=vif-bridge":
/// - `login` is the uid of the user who logged in, which `sudo` does not change.
/// - `unit` is the systemd unit.
/// - `pid` and `command` describe the parent. `command` is escaped and always comes last.
///
/// Fields that are not available in /proc are omitted. Returns "" if the process has exited or its
/// pid has been reused by a user other than `uid`.
[[nodiscard]] std::string describe_parent(pid_t pid, uid_t uid);

}  // namespace vxs::process
