// The main loop of the replicator. It executes the actions of a Replicator against etcd
// and the local host.
#pragma once

#include <string>

#include "replication/etcd/etcd.hh"
#include "replication/pool/replicator.hh"
#include "store/base/result.hh"

namespace vxs::replication {

/// The host-specific operations that a Replicator needs.
class Host {
 public:
  virtual ~Host() = default;
  /// Waits until `deadline` or until an event occurs, passes events on to the replicator, and acts
  /// on its current state, for example by starting the daemon. Also called after every reply from
  /// etcd, with a deadline in the past.
  virtual void process_events(Time deadline) = 0;
  /// Executes an Install action. Returns whether it has succeeded.
  virtual bool install() { return false; }
  /// Called when this host has lost or released the leadership, and after a fatal error.
  virtual void stop() {}
  /// Returns whether this host's clients fail to reach the leader.
  [[nodiscard]] virtual bool is_leader_unreachable() const { return false; }
};

/// Runs `replicator` until it finishes. An error describes a problem that needs an administrator.
/// The status file for `vxs status` is written to `status_directory`, which should be the directory
/// of the store's socket; if it is empty, no file is written.
[[nodiscard]] Result<void> run(Replicator& replicator, Etcd& etcd, Host& host,
                               const std::string& status_directory = {});

}  // namespace vxs::replication
