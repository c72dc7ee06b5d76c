#pragma once
// Sessions that run closed-loop socket clients for a fixed time. A closed-loop client sends its
// next request as soon as it receives the previous reply.

#include <functional>
#include <memory>

#include "tests/bench/script.hh"
#include "tests/bench/workload.hh"

namespace vxs::bench {

using ScriptFactory = std::function<std::unique_ptr<Script>(unsigned index)>;

struct ClosedLoopOptions {
  ScriptFactory script;
  unsigned clients = 1;
  unsigned watches = 0;  // Number of watches that never match, spread over ten extra connections.
};

[[nodiscard]] std::unique_ptr<Session> make_closed_loop(const ClosedLoopOptions& config);

}  // namespace vxs::bench
