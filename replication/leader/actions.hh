// The actions that a Replicator returns to its caller, and the lease that it grants to a daemon.
#pragma once

#include <chrono>
#include <string>
#include <variant>

#include "replication/etcd/etcd.hh"
#include "replication/journal/journal_restorer.hh"

namespace vxs::replication {

/// A CLOCK_BOOTTIME reading or a duration. That clock is monotonic and keeps running during
/// suspend.
using Time = std::chrono::microseconds;

/// Permits the daemon to send replies that depend on records up to `seq`, until `expiry`.
struct Lease {
  Seq seq = 0;
  Time expiry{};
  friend bool operator==(const Lease&, const Lease&) = default;
};

/// Wait for external events.
struct Wait {
  Time deadline{};              ///< call next_action() at this time, or after an event
  std::string journal_error{};  ///< if not empty, the reason why the journal cannot be read
};
/// Send a transaction to etcd, then call on_reply().
struct Commit {
  const Transaction* transaction;  ///< valid until on_reply() is called
};
/// The journal has been restored to `<journal_dir>.new`. Move it into place, then call
/// Leader::on_installed(), or Leader::give_up() if that fails.
struct Install {
  RestoreResult restored;
};
/// This host has lost or released the leader key. Stop the daemon before the next action.
struct StepDown {
  std::string reason;
};
/// A fatal error that needs an administrator. `reason` describes the problem and the remedy. A
/// member of an HA store never fails; see Replicator::obstacle().
struct Fail {
  std::string reason;
};
/// The state machine has finished.
struct Exit {};
/// A ReadRequest is sent to etcd like a Commit.
using Action = std::variant<Wait, ReadRequest, Commit, Install, StepDown, Fail, Exit>;

}  // namespace vxs::replication
