// A deterministic simulation of replicators on several hosts that share one etcd. It runs in
// virtual time, and every event is derived from a seed. Messages are lost, delayed and duplicated;
// hosts hang, crash and are partitioned; and clocks have different offsets and rates.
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
};

struct SimulationResult {
  std::string violation;  // a linearizability violation or journal inconsistency; empty if none
  std::size_t replies = 0, failovers = 0;
  bool recovered = false;  // whether requests were being served again after the last fault
};

SimulationResult simulate(const FaultSchedule& schedule);

}  // namespace vxs::test
