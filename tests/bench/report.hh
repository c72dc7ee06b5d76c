#pragma once
// Prints loadgen's results as plain text, Markdown or JSON.

#include <ostream>
#include <vector>

#include "tests/bench/runner.hh"
#include "tests/bench/thresholds.hh"

namespace vxs::bench {

// Prints a table with aligned columns.
void print_table(std::ostream& out, const std::vector<WorkloadResult>& results);
// Prints the same table in Markdown, preceded by a line that describes the host and the plan.
void print_markdown(std::ostream& out, const Plan& plan,
                    const std::vector<WorkloadResult>& results);
// Prints a JSON object with the keys "host", "plan", "workloads" and "thresholds". Each workload
// has the form {"name", "title", "servers": {NAME: {"median", "ratio_to_c", "runs"}}}.
void print_json(std::ostream& out, const Plan& plan, const std::vector<WorkloadResult>& results,
                const std::vector<ThresholdCheck>& checks);
void print_threshold_checks(std::ostream& out, const std::vector<ThresholdCheck>& checks);

}  // namespace vxs::bench
