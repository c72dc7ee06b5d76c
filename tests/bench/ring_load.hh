#pragma once
// The ring load generator. It runs a closed loop for each guest in a separate thread.

#include <chrono>
#include <memory>
#include <vector>

#include "tests/bench/generator.hh"
#include "tests/bench/ring_connection.hh"
#include "tests/bench/script.hh"

namespace vxs::bench {

struct RingClient {
  RingConnection connection;
  std::unique_ptr<Script> script;
};

// Runs each script until `duration` has elapsed and the script has completed its share of
// kMinOperations. Operations in progress are completed. If a client throws BenchError, the
// exception is rethrown.
[[nodiscard]] LoadResult run_rings(std::vector<RingClient>& clients,
                                   std::chrono::nanoseconds duration);

}  // namespace vxs::bench
