// Runs the soak's clients and guests against the scripted server, with simulated kills. The clock
// is simulated and advances by a fixed step per iteration, so tests do not sleep and their results
// do not depend on machine load.
#pragma once

#include <chrono>
#include <memory>
#include <optional>
#include <string>

#include "tests/crash/preserved/client_pool.hh"
#include "tests/crash/preserved/scripted_server.hh"
#include "tests/crash/preserved/toolstack.hh"
#include "tests/support/fake_machine.hh"

namespace vxs::test::preserved {

class Simulation {
 public:
  // Uses 8 socket clients, or 4 if there are guests.
  Simulation(Fault fault, std::uint64_t period, bool preserve_connections, std::uint64_t seed,
             std::size_t guests = 0);
  ~Simulation();
  Simulation(const Simulation&) = delete;
  Simulation& operator=(const Simulation&) = delete;

  // Runs for `duration` of simulated time and finishes with a full check. Returns the first
  // violation, or "" if there was none.
  std::string run(std::chrono::milliseconds duration);

  [[nodiscard]] ScriptedServer& server() { return server_; }
  [[nodiscard]] ClientPool& pool() { return *pool_; }
  [[nodiscard]] Toolstack& toolstack() { return *toolstack_; }

 private:
  void create_nodes(std::size_t clients);
  void run_once();
  void run_full_check();

  support::FakeMachine machine_;
  ScriptedServer server_;
  bool preserve_connections_;
  std::unique_ptr<Toolstack> toolstack_;
  std::unique_ptr<ClientPool> pool_;
};

}  // namespace vxs::test::preserved
