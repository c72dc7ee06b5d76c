// The VM starts in the scenario: some fail, each for a different reason, and the others succeed.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "tests/integration/scenario/vm.hh"

namespace vxs::scenario {

struct StartCase {
  std::string vm;                               ///< The VM's name.
  std::string cause, device, message_fragment;  ///< Expected `vxs why` result; empty if healthy.
  /// Simulates the start. The returned VM must stay alive until the scenario ends.
  std::function<std::unique_ptr<Vm>(Host& host, std::uint32_t domid)> simulate;
};

[[nodiscard]] std::vector<StartCase> failing_starts();
[[nodiscard]] std::vector<StartCase> healthy_starts();

}  // namespace vxs::scenario
