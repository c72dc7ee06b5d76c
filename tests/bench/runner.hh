#pragma once
// Schedules the benchmark runs and computes statistics from their results.

#include <map>
#include <optional>
#include <ostream>
#include <string>
#include <vector>

#include "tests/bench/server.hh"
#include "tests/bench/workload.hh"

namespace vxs::bench {

struct Plan {
  std::vector<ServerKind> servers;
  std::vector<Workload> workloads;
  unsigned pairs = 9;  // Runs per workload and server. Runs with the same index are compared.
  // If false, each run starts a new daemon, and no other daemon is running. If true, the daemons of
  // a workload family keep running for all its runs, and only one is under load at a time.
  bool all_alive = false;
  MeasureOptions measure;
  ServerPaths paths;
};

struct WorkloadResult {
  std::string name;
  std::string title;
  std::map<ServerKind, std::vector<Measurement>> runs;  // One entry per pair, in order.

  [[nodiscard]] bool has(ServerKind server) const { return runs.contains(server); }
};

// Executes the plan one workload family (such as "read-" or "watches-") at a time. Each of the
// `pairs` rounds runs every workload of the family on every server, and starts with a different
// server. Changes in machine load therefore affect all servers equally, and runs with the same
// index are comparable. Writes progress messages to `progress`. Throws BenchError on failure.
[[nodiscard]] std::vector<WorkloadResult> run_plan(const Plan& plan, std::ostream& progress);

// Returns the median of each field, computed independently. `idle` is true only if it is true for
// all runs.
[[nodiscard]] Measurement median_of(const std::vector<Measurement>& runs);

// Returns the median over i of numerators[i].*field / denominators[i].*field. Pairs with a zero
// denominator are skipped; returns nullopt if no pair remains.
[[nodiscard]] std::optional<double> median_ratio(const std::vector<Measurement>& numerators,
                                                 const std::vector<Measurement>& denominators,
                                                 double Measurement::*field);

// Returns the median_ratio() of `server` to C xenstored, or nullopt if either was not run.
[[nodiscard]] std::optional<double> ratio_to_c(const WorkloadResult& result, ServerKind server,
                                               double Measurement::*field);

}  // namespace vxs::bench
