// Uses /proc to identify, and wait for, the process that holds a lock or socket the daemon needs.
#pragma once

#include <sys/types.h>

#include <string>
#include <vector>

namespace vxs::process {

/// Returns a description such as "pid 123 (/usr/sbin/xenstored --pid-file …)". The command line is
/// escaped and truncated to 200 bytes. Also handles a process that has exited or is not visible
/// (pid 0).
[[nodiscard]] std::string describe_process(pid_t pid);

/// Returns the canonical paths of the files that the process has locked. A deleted file is listed
/// under its last name. A shared lock (file_lock.hh) is listed for every process that shares it.
/// The result is empty if the process's descriptors cannot be read from /proc.
[[nodiscard]] std::vector<std::string> locked_files(pid_t pid);

/// Returns the process that holds a lock on the file, or 0 if /proc shows no holder. If there are
/// several, prefers one that is not exiting, and prefers a supervisor to its daemon. This scans all
/// processes, so only use it after start-up has failed.
[[nodiscard]] pid_t lock_holder(const std::string& path);

/// Returns true if the process has a pending SIGKILL, is exiting or is a zombie. Its files and
/// locks are released one at a time when its last thread exits, which can be some time after
/// kill(1) returns.
[[nodiscard]] bool is_exiting(pid_t pid);

/// Returns true if the process catches or blocks the signal (as for signalfd), so that the signal
/// does not terminate it.
[[nodiscard]] bool handles_signal(pid_t pid, int signal);

/// The retry policy for a resource held by another process. Waits up to 10 s for a holder that is
/// exiting or not visible (pid 0), so that a start immediately after kill -9 succeeds. Waits 100 ms
/// for any other holder, in case a signal is about to be delivered.
class HolderWaiter {
 public:
  /// Sleeps briefly and returns true if the caller should retry. Returns false once the timeout has
  /// expired.
  [[nodiscard]] bool wait_for(pid_t pid);

 private:
  int waits_ = 0;
  int waits_while_running_ = 0;
};

}  // namespace vxs::process
