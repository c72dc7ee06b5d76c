// Performs the operations for which the daemon has no privileges: it opens files outside the
// daemon's directories, and starts the history process. protocol/message.hh lists the requests.
#pragma once

#include <poll.h>

#include <vector>

#include "daemon/supervisor/child.hh"
#include "daemon/supervisor/program_selector.hh"
#include "daemon/supervisor/protocol/channel.hh"

namespace vxs::supervisor {

/// Not thread-safe.
class Broker {
 public:
  Broker() = default;
  ~Broker() { stop_processes(); }
  Broker(const Broker&) = delete;
  Broker& operator=(const Broker&) = delete;

  /// Reads one request from `channel`, and replies to it. `daemon` is the sender, if one is
  /// running.
  void handle(Channel channel, const Program* daemon = nullptr);

  /// Appends the descriptors whose events require a call to update_processes().
  void watch(std::vector<pollfd>& watched) const;
  /// Kills the processes whose channel was shut down, and reports those that have exited.
  void update_processes();
  /// Kills all processes. Their exit is not reported.
  void kill_processes();
  /// Like kill_processes(), and also waits briefly to reap them. Call this before an exec.
  void stop_processes();

 private:
  struct Process {
    Child child;
    Channel channel;
    bool is_killed = false;
  };
  std::vector<Process> processes_;
};

}  // namespace vxs::supervisor
