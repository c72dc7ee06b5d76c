#pragma once
// Performance thresholds that loadgen can check its results against.

#include <map>
#include <string>
#include <vector>

#include "tests/bench/runner.hh"

namespace vxs::bench {

// Maps the name of a threshold to its upper limit. The names, with the project's limits in
// parentheses, are:
// - cpu-ratio (1.0): main-thread CPU time per operation of vxenstored divided by that of C
//   xenstored, for each READ, WRITE and transaction workload.
// - eagain (0): number of EAGAIN replies to transactions that only modify sibling nodes.
// - watch-growth (1.1): CPU time per WRITE with 10,000 watches divided by that with no watches.
// - scale-growth (1.2): CPU time per VM start, guest READ and guest WRITE with 1,000 guests (or
//   300, if 1,000 were not measured) divided by that with 10 guests.
using Thresholds = std::map<std::string, double>;
// Returns the thresholds for the socket workloads, that is, all thresholds except scale-growth.
[[nodiscard]] Thresholds default_thresholds();

// Parses NAME=LIMIT and adds it to `thresholds`. Throws BenchError if the name is unknown or the
// limit is not a non-negative number.
void parse_threshold(const std::string& text, Thresholds& thresholds);

struct ThresholdCheck {
  std::string label;
  double value = 0;
  double limit = 0;
  [[nodiscard]] bool passed() const { return value <= limit; }
};

// Checks each threshold against all results that it applies to. Throws BenchError if a threshold
// applies to no result, so that a skipped check is not mistaken for a pass.
[[nodiscard]] std::vector<ThresholdCheck> check_thresholds(
    const std::vector<WorkloadResult>& results, const Thresholds& thresholds);

}  // namespace vxs::bench
