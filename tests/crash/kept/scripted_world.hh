// Runs the soak's clients and guests against the scripted server, with simulated kills. The clock
// is simulated and advances by a fixed step per iteration, so tests do not sleep and their results
// do not depend on machine load.
#pragma once

#include <chrono>
#include <memory>
#include <optional>
#include <string>

#include "tests/crash/kept/crowd.hh"
#include "tests/crash/kept/scripted_server.hh"
#include "tests/crash/kept/toolstack.hh"
#include "tests/support/fake_machine.hh"

namespace vxs::test::kept {

class ScriptedWorld {
 public:
  // Uses 8 socket clients, or 4 if there are guests.
  ScriptedWorld(Fault fault, std::uint64_t every, bool kept, std::uint64_t seed,
                std::size_t guests = 0);
  ~ScriptedWorld();
  ScriptedWorld(const ScriptedWorld&) = delete;
  ScriptedWorld& operator=(const ScriptedWorld&) = delete;

  // Runs for `duration` of simulated time and finishes with a full check. Returns the first
  // violation, or "" if there was none.
  std::string run(std::chrono::milliseconds how_long);

  [[nodiscard]] ScriptedServer& server() { return server_; }
  [[nodiscard]] Crowd& crowd() { return *crowd_; }
  [[nodiscard]] Toolstack& toolstack() { return *toolstack_; }

 private:
  void make_nodes(std::size_t clients);
  void turn();
  void compare();

  support::FakeMachine machine_;
  ScriptedServer server_;
  bool kept_;
  std::unique_ptr<Toolstack> toolstack_;
  std::unique_ptr<Crowd> crowd_;
};

}  // namespace vxs::test::kept
