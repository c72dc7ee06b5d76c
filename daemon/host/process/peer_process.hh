// Reads in /proc what the process of a client is called, and what started it.
#pragma once

#include <sys/types.h>

#include <string>

namespace vxs::process {

/// The command name as the kernel keeps it, at most 15 bytes of any kind; "" if there is none.
[[nodiscard]] std::string command_of(pid_t pid);

/// The process that started it. 0: it has none, or is gone.
[[nodiscard]] pid_t parent_pid_of(pid_t pid);

/// Describes the parent of process `pid`, and the session in which both run:
/// "login=1000 unit=ssh.service pid=790 command=vif-bridge".
///  - `login`: the id of the user who logged in; `sudo` does not change it.
///  - `unit`: the systemd unit.
///  - `pid`, `command`: of the parent. `command` is escaped and comes last.
/// A field is missing if /proc does not have it. The text is "" if the process has ended, or if
/// its number now belongs to a process of another user than `uid`.
[[nodiscard]] std::string starter_of(pid_t pid, uid_t uid);

}  // namespace vxs::process
