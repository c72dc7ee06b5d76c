// A deterministic simulation of replicators on several hosts that share one etcd. It runs in
// virtual time, and every event is derived from a seed. Messages are lost, delayed and duplicated;
// hosts hang, crash and are partitioned; and clocks have different offsets and rates. etcd
// fills up, daemons fail, the leadership is transferred, and a firewall blocks a host.
//
// The simulation checks that:
// - Replies are linearizable.
// - A leader that the others cannot reach resigns, and no other leader resigns for that reason.
// - After etcd has been restored from a backup, no host replies without an acknowledged write
//   unless the administrator has accepted the loss. If the cluster ID is unchanged, this holds only
//   once all hosts are running again.
// - With `shares_history`, the invariants of HistorySharer hold; see simulated_history.hh.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "tests/support/replication/linearizable.hh"

namespace vxs::test {

struct FaultSchedule {
  std::uint64_t seed = 0;
  // Make the simulated daemon skip one of its lease checks, to verify that the checker detects the
  // resulting violations.
  bool ignores_lease_expiry = false, ignores_lease_seq = false;
  // Controls for the other rules: never probe the leader, and forget the witnessed state at each
  // restart.
  bool skips_probes = false, forgets_lineage = false;
  // Also simulate the history, in a longer run in which hosts lose their disks.
  bool shares_history = false;
  // Controls for it: the daemon omits a part of its notice, or ignores a part of its grant.
  bool hides_history_process = false, ignores_copies = false, ignores_shared_rules = false;
};

struct SimulationResult {
  std::string violation;  // a broken rule or a journal inconsistency; empty if none
  std::size_t replies = 0, failovers = 0, unreachable_leaders = 0;
  std::size_t repaired_restores = 0, accepted_restores = 0;
  std::size_t adopted_copies = 0, gaps = 0, redactions = 0;
  bool recovered = false;  // whether requests were being served again after the last fault
};

SimulationResult simulate(const FaultSchedule& schedule);

}  // namespace vxs::test
