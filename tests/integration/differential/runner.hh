// Executes complete differential runs and shrinks failing runs to short reproducers.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "tests/integration/differential/generator.hh"
#include "tests/integration/differential/lockstep.hh"
#include "tests/integration/differential/step_filter.hh"

namespace vxs::differential {

struct DaemonPair {
  StartServer reference;
  StartServer subject;
  bool allow_intended;  // If false, intended differences also fail the run.
};

struct RunResult {
  std::optional<Difference> difference;           // The first unexpected difference.
  std::vector<Step> steps;                        // The executed steps; a failing step is last.
  std::map<std::string, size_t> intended_counts;  // Occurrences of each intended difference.
  std::map<std::string, size_t> outcomes;         // Reference replies by kind, e.g. "READ ENOENT".
  size_t events = 0;                              // Number of events sent by the reference.
};

// Returns the next step, or nullopt at the end of the run.
using NextStep = std::function<std::optional<Step>(const StepFilter&)>;

// Starts both daemons and executes steps until `next` is exhausted or an unexpected difference
// occurs. Steps that the StepFilter does not admit are skipped.
RunResult run(const DaemonPair& daemons, const NextStep& next);

RunResult run_random(const DaemonPair& daemons, uint64_t seed, size_t count,
                     Workload workload = Workload::kSockets);
RunResult run_steps(const DaemonPair& daemons, const std::vector<Step>& steps);

// Executes a candidate sequence. Returns the steps up to the failure, or nullopt if the original
// failure is not reproduced.
using StillFails = std::function<std::optional<std::vector<Step>>(const std::vector<Step>&)>;
// Removes steps from `failing` while the failure still reproduces, until `budget` expires.
std::vector<Step> shrink(std::vector<Step> failing, const StillFails& still_fails,
                         std::chrono::seconds budget);

// Shrinks a run that ended with a difference, preserving the difference's signature.
std::vector<Step> shrink(const DaemonPair& daemons, const RunResult& failed,
                         std::chrono::seconds budget);

// Executes `steps` on new daemons and returns a transcript of the requests and replies, ending with
// the difference. Only the last steps of a long run are included.
std::string transcript(const DaemonPair& daemons, const std::vector<Step>& steps);

}  // namespace vxs::differential
