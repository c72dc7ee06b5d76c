// Generators of random SystemState changes.
#pragma once

#include <random>
#include <string>

#include "store/state/state_change.hh"
#include "store/state/system_state.hh"

namespace vxs::store::test {

/// A StateChange together with the strings that its views refer to. Cannot be copied or moved.
struct OwnedStateChange {
  OwnedStateChange() = default;
  OwnedStateChange(const OwnedStateChange&) = delete;
  OwnedStateChange& operator=(const OwnedStateChange&) = delete;
  std::string path;
  std::string token;
  StateChange change;
};

/// Generates an arbitrary encodable change, occasionally with extreme values.
void make_random_change(std::mt19937_64& random, OwnedStateChange& out);

/// Generates a change that can be applied to `state`. Uses only a few domains and connections, so
/// that successive changes interact.
void make_valid_change(std::mt19937_64& random, const SystemState& state, OwnedStateChange& out);

}  // namespace vxs::store::test
