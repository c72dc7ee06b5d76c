// Names the process that holds what we want.
#pragma once

#include <sys/types.h>

#include <string>
#include <vector>

namespace vxs::process {

/// "pid 123 (/usr/sbin/xenstored --pid-file …)": the command line escaped and cut at 200 bytes.
/// Says so where the process is gone, or cannot be seen from here (pid 0).
[[nodiscard]] std::string describe_process(pid_t pid);

/// The files that the process has locked, without symbolic links in their names; one that was
/// removed since has the name it had. A lock that several processes share (file_lock.hh) is each
/// one's. Empty also where /proc does not show that process's files.
[[nodiscard]] std::vector<std::string> locked_files(pid_t pid);

/// The process that has a lock on the file; of several, one that is not ending, and a supervisor
/// rather than its daemon. 0: /proc shows none. Looks through all processes, so it is for failed
/// starts only.
[[nodiscard]] pid_t lock_holder(const std::string& path);

/// True while a process is on its way out: killed, exiting or a zombie. Its files and locks go one
/// by one, when its last thread ends, which may be a while after kill(1) returned.
[[nodiscard]] bool is_ending(pid_t pid);

/// True if the process handles the signal, or waits for it in another way (signalfd): it does not
/// die of it.
[[nodiscard]] bool handles(pid_t pid, int signal);

/// Decides how long a second instance waits for the first: up to ten seconds for one that is
/// ending or cannot be seen (pid 0), so that a start right after kill -9 works. Else a tenth of a
/// second, in case the signal is only just on its way.
class HolderPatience {
 public:
  /// Sleeps a little and returns true if it is worth another try; false: the holder stays.
  [[nodiscard]] bool wait_for(pid_t pid);

 private:
  int waits_ = 0;
  int waits_for_living_ = 0;
};

}  // namespace vxs::process
