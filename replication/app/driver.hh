// The main loop of the replicator. It executes the actions of the Leader state machine against etcd
// and the local host.
#pragma once

#include <string>

#include "replication/etcd/etcd.hh"
#include "replication/leader/leader.hh"
#include "store/base/result.hh"

namespace vxs::replication {

/// The host-specific operations that a Leader needs: managing the daemon, installing a journal and
/// fencing. The default implementations suit a host that only mirrors.
class Host {
 public:
  virtual ~Host() = default;
  /// Waits until `deadline` or until an event occurs, passes events on to `leader`, and acts on its
  /// current state, for example by starting the daemon. Also called after every reply from etcd,
  /// with a deadline in the past.
  virtual void process_events(Leader& leader, Time deadline) = 0;
  /// Starts to fence `host`. The result is reported to `leader`, usually by process_events().
  virtual void fence(Leader& /*leader*/, const std::string& /*host*/) {}
  /// Moves the restored journal into place.
  virtual Result<void> install() { return {}; }
  /// Called when this host has lost or released the leadership, and after a fatal error.
  virtual void stop() {}
  /// Returns whether this host's clients fail to reach the leader.
  [[nodiscard]] virtual bool is_leader_unreachable() const { return false; }
};

/// Runs `leader` until it finishes. An error describes a problem that needs an administrator. The
/// status file for `vxs status` is written to `status_directory`, which should be the directory of
/// the store's socket; if it is empty, no file is written.
[[nodiscard]] Result<void> run(Leader& leader, Etcd& etcd, Host& host,
                               const std::string& status_directory = {});

}  // namespace vxs::replication
