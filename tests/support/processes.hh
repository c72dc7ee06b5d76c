// Finds and controls processes that need not be children of the test.
#pragma once

#include <sys/types.h>

#include <string>
#include <vector>

namespace vxs::support {

// Returns the children of `parent`, including zombies. Those of one thread are ordered by age.
std::vector<pid_t> children_of(pid_t parent);
// Returns the members of a process group that have not exited.
std::vector<pid_t> members_of(pid_t group);

// Returns the daemon of `supervisor`, or 0 if it has none. The daemon may be starting or a zombie.
pid_t daemon_of(pid_t supervisor);
// Returns true if `pid` is a history process.
bool is_history_process(pid_t pid);
// Returns the /proc path of the session area held by `supervisor`, or "" if it has none.
std::string session_area_path(pid_t supervisor);

// Returns true if all threads of the process have exited, even if it has not been reaped yet.
bool has_exited(pid_t pid);
// Sends SIGSTOP and waits until the process has stopped or exited. Throws std::runtime_error on
// timeout, or if the process does not exist.
void stop_process(pid_t pid);

}  // namespace vxs::support
