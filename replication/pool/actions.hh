// The actions that a Replicator returns to its caller, and the lease that it grants to a daemon.
#pragma once

#include <chrono>
#include <string>
#include <variant>

#include "protocol/ids.hh"
#include "replication/etcd/etcd.hh"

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

/// The key changes to make in one etcd transaction.
struct Batch {
  std::vector<std::string> deleted_prefixes;  ///< key prefixes to delete
  std::vector<Transaction::Put> puts;
  Seq seq = 0;  ///< once committed, etcd has all records up to this one
  /// Once committed, etcd has every record in the directory. Checkpoint data may still be missing.
  bool has_all_records = false;
  bool is_complete = false;  ///< once committed, etcd has every file in full
  [[nodiscard]] bool empty() const noexcept { return deleted_prefixes.empty() && puts.empty(); }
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
  Seq seq = 0;  ///< of the last record
  std::uint64_t files = 0, bytes = 0;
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
