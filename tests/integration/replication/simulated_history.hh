// The part of the simulation (simulation.hh) that runs a real HistorySharer beside each Leader, and
// checks the invariants in history_sharer.hh. The repositories and the daemons' history writers are
// models. The rest of the simulation continues while a sharer waits for etcd or for its repository.
//
// It does not model expiry, configured rules, partial fetches, the limits of the journal's size or
// a restore of etcd; see tests/system/etcd/ha_history_test.py for those.
#pragma once

#include <functional>
#include <memory>

#include "replication/ha/leader.hh"
#include "tests/integration/replication/simulation.hh"

namespace vxs::test {

inline constexpr int kSimulatedHosts = 3;

// The rest of the simulation. Host N is named "hN".
class SimulatedWorld {
 public:
  using Time = replication::Time;
  virtual ~SimulatedWorld() = default;

  virtual bool chance(unsigned percent) = 0;
  virtual Time random_duration(std::int64_t from_ms, std::int64_t to_ms) = 0;
  virtual void fail(const std::string& message) = 0;
  [[nodiscard]] virtual bool has_faults() const = 0;
  [[nodiscard]] virtual Time clock(int host) const = 0;
  [[nodiscard]] virtual bool is_connected(int host) const = 0;
  // Returns nullptr if a call from `host` fails now.
  virtual replication::Etcd* reach_etcd(int host) = 0;
  // The event is postponed while the host hangs, and cancelled if its replicator is killed.
  virtual void after(int host, Time delay, std::function<void()> handler) = 0;
  // Runs the events of the next `duration`.
  virtual void pass(Time duration) = 0;
};

class SimulatedHistory {
 public:
  static std::unique_ptr<SimulatedHistory> create(SimulatedWorld& world,
                                                  const FaultSchedule& schedule,
                                                  SimulationResult& result);
  virtual ~SimulatedHistory() = default;

  // `leader` must exist until kill().
  virtual void start(int host, replication::Leader& leader) = 0;
  virtual void kill(int host) = 0;
  // Call it after each step of the host's Leader, and when its daemon stops.
  virtual void update(int host, bool has_daemon) = 0;
  // Erases the repository of a killed host, provided that the others can replace it.
  virtual void lose_disk(int host) = 0;
  // Call it once the store has been idle at `seq`, without faults, for some time.
  virtual void check_settled(Seq seq) = 0;
};

}  // namespace vxs::test
