// Defines the problems of one host, including all thresholds and time windows, and adds those that
// the replicator has found in the pool (replication/health).
// `vxs status` prints the problems, `vxs metrics` exports them as vxenstored_problem, and each rule
// in tools/monitoring/alerts.yml selects one kind from that metric.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "daemon/client/problem_kinds.hh"
#include "tools/vxs/health/health_snapshot.hh"

namespace vxs::tools {

using client::kProblemKinds;
using client::ProblemKind;
using client::Severity;
using client::to_string;

/// One occurrence of a problem.
struct Problem {
  ProblemKind kind;
  std::string message;  ///< a sentence that describes the problem
  std::string advice;   ///< sentences that describe the remedy
  /// Wall-clock time of the last occurrence of an event, or of the start of a condition.
  /// 0 if unknown.
  std::int64_t time_us = 0;
  /// Metric labels that distinguish several problems of one kind.
  std::vector<std::pair<std::string_view, std::string>> labels{};

  [[nodiscard]] bool is_critical() const noexcept { return kind.severity == Severity::kCritical; }
};

/// Returns the current problems, most severe first. Ignores `health.ha_store`.
[[nodiscard]] std::vector<Problem> find_problems(const HealthSnapshot& health);

}  // namespace vxs::tools
