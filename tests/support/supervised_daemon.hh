// Runs this build's vxenstored under its supervisor, so that tests can kill the daemon and have it
// restarted.
#pragma once

#include <sys/types.h>

#include <chrono>
#include <string>

#include "tests/support/vxenstored_process.hh"

namespace vxs::support {

// Returns the /proc path of the session area held by `supervisor`, or "" if it has none.
std::string session_area_path(pid_t supervisor);

// The inherited pid() and process() refer to the supervisor.
class SupervisedDaemon : public VxenstoredProcess {
 public:
  // Like VxenstoredProcess, except that `options.wrapper` holds extra supervisor options.
  // `backoff_max` is the maximum delay before a restart.
  explicit SupervisedDaemon(VxenstoredOptions options = {},
                            std::chrono::milliseconds backoff_max = std::chrono::milliseconds(20));
  // Calls shut_down().
  ~SupervisedDaemon();
  SupervisedDaemon(const SupervisedDaemon&) = delete;
  SupervisedDaemon& operator=(const SupervisedDaemon&) = delete;

  // Returns the PID of the current daemon, or 0 if none is running.
  [[nodiscard]] pid_t daemon() const;
  // Waits until a daemon is running, sends it SIGKILL and returns its PID. Throws
  // std::runtime_error on timeout.
  pid_t kill_daemon_nowait() const;
  // Kills the daemon and waits until it has exited. Does not wait for its replacement.
  void kill_daemon() const;

  // Stops the supervisor with SIGSTOP and kills the daemon. No new daemon starts until
  // resume_supervisor() is called.
  void kill_and_hold();
  void resume_supervisor();

  // Shuts down the supervisor and the daemon cleanly. After `timeout`, kills all of their
  // processes. Killing only the supervisor would not be enough, because the daemon would continue.
  void shut_down(std::chrono::milliseconds timeout = kDefaultTimeout);
};

}  // namespace vxs::support
