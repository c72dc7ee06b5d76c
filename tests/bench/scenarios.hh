#pragma once
// The experiments that produce the samples.

#include <functional>
#include <set>
#include <string>
#include <vector>

#include "tests/bench/results.hh"
#include "tests/bench/server.hh"

namespace vxs::bench {

struct Settings {
  ServerOptions subject;           // The daemon under test.
  std::filesystem::path baseline;  // Another build to measure in the same runs. May be empty.
  unsigned runs = 3;
  bool quick = false;  // Reduces counts and durations, which makes most samples meaningless.
  // Called before each step. May throw an exception other than BenchError to end the benchmark.
  std::function<void(const std::string&)> progress;
};

// Runs scenarios, and adds their results to `samples`. A scenario that fails does not affect the
// others. Returns the error messages.
std::vector<std::string> run_scenarios(const std::set<std::string>& names, const Settings& settings,
                                       Samples& samples);

}  // namespace vxs::bench
