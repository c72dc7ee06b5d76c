// The read-only tasks that the daemon gives to the history process at start-up.
#pragma once

#include "daemon/history/follower/daemon_link.hh"

namespace vxs::daemon::history {

/// Executes a ReadHead or Restore task and sends the answer. `file` was attached to the task.
void answer_query(DaemonLink& daemon, const pb::Task& task, const Descriptor& file);

}  // namespace vxs::daemon::history
