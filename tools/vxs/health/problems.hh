// The single definition of what counts as a problem, including all thresholds and time windows.
// `vxs status` prints the problems, `vxs metrics` exports them as vxenstored_problem, and each rule
// in tools/monitoring/alerts.yml selects one kind from that metric.
#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "tools/vxs/health/health_snapshot.hh"

namespace vxs::tools {

/// Ordered from most to least severe.
enum class Severity : std::uint8_t {
  kCritical,  ///< the host has failed or lost something; `vxs status` exits with status 1
  kWarning,   ///< the host works but needs attention
  kInfo,      ///< a deliberate setting, or a limit that affected only one guest
};
[[nodiscard]] std::string_view to_string(Severity severity);

struct ProblemKind {
  std::string_view name;  ///< the `problem` label and JSON key
  Severity severity;
};

/// Every kind of problem. Each needs an alert of the same severity;
/// tests/integration/tools/vxs/alerts_test.cc checks that.
inline constexpr std::array kProblemKinds{
    ProblemKind{"daemon-down", Severity::kCritical},
    ProblemKind{"daemon-crashed", Severity::kCritical},
    ProblemKind{"host-ring-unserved", Severity::kCritical},
    ProblemKind{"guests-disabled", Severity::kCritical},
    ProblemKind{"events-missed", Severity::kCritical},
    ProblemKind{"journal-failing", Severity::kCritical},
    ProblemKind{"history-not-written", Severity::kCritical},
    ProblemKind{"state-dir-unresponsive", Severity::kCritical},
    ProblemKind{"replication-no-quorum", Severity::kCritical},
    ProblemKind{"ha-no-leader", Severity::kCritical},
    ProblemKind{"ha-member-down", Severity::kCritical},
    ProblemKind{"guest-rings-unserved", Severity::kWarning},
    ProblemKind{"ring-slots-low", Severity::kWarning},
    ProblemKind{"event-flood", Severity::kWarning},
    ProblemKind{"journal-disk-low", Severity::kWarning},
    ProblemKind{"journal-nearly-full", Severity::kWarning},
    ProblemKind{"history-disk-low", Severity::kWarning},
    ProblemKind{"history-lagging", Severity::kWarning},
    ProblemKind{"history-gap", Severity::kWarning},
    ProblemKind{"history-damaged", Severity::kWarning},
    ProblemKind{"status-incomplete", Severity::kWarning},
    ProblemKind{"unsupervised", Severity::kWarning},
    ProblemKind{"poison-requests", Severity::kWarning},
    ProblemKind{"replication-lagging", Severity::kWarning},
    ProblemKind{"etcd-nearly-full", Severity::kWarning},
    ProblemKind{"etcd-endpoint-conflict", Severity::kWarning},
    ProblemKind{"history-disabled", Severity::kInfo},
    ProblemKind{"history-quota-exceeded", Severity::kInfo},
    ProblemKind{"guest-quota-exceeded", Severity::kInfo},
};

/// A past event, such as a crash, is a problem for this long after its last occurrence.
inline constexpr std::int64_t kRecentWindowUs = 3'600'000'000;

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
