// The names and severities of the problems that `vxs status` and `vxs pool status` report.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <string_view>

namespace vxs::client {

/// Ordered from most to least severe.
enum class Severity : std::uint8_t {
  kCritical,  ///< a failure, or data is lost or at risk; `vxs status` exits with status 1
  kWarning,   ///< the host works but needs attention
  kInfo,      ///< a deliberate setting, or a limit that affected only one guest
};
[[nodiscard]] constexpr std::string_view to_string(Severity severity) {
  constexpr std::array<std::string_view, 3> kNames{"critical", "warning", "info"};
  return kNames.at(static_cast<std::size_t>(severity));
}

struct ProblemKind {
  std::string_view name;  ///< the `problem` label and JSON key
  Severity severity;
};

/// Every kind of problem. Each needs an alert of the same severity;
/// tests/integration/tools/vxs/alerts_test.cc checks that.
inline constexpr std::array kProblemKinds{
    ProblemKind{"daemon-down", Severity::kCritical},
    ProblemKind{"daemon-crashed", Severity::kCritical},
    ProblemKind{"store-lost", Severity::kCritical},
    ProblemKind{"clients-disconnected", Severity::kCritical},
    ProblemKind{"host-ring-unserved", Severity::kCritical},
    ProblemKind{"guests-disabled", Severity::kCritical},
    ProblemKind{"events-missed", Severity::kCritical},
    ProblemKind{"journal-failing", Severity::kCritical},
    ProblemKind{"history-not-written", Severity::kCritical},
    ProblemKind{"config-invalid", Severity::kCritical},
    ProblemKind{"state-dir-unresponsive", Severity::kCritical},
    ProblemKind{"replication-no-quorum", Severity::kCritical},
    ProblemKind{"ha-no-leader", Severity::kCritical},
    ProblemKind{"ha-member-down", Severity::kCritical},
    ProblemKind{"disk-two-writers", Severity::kCritical},
    ProblemKind{"duplicate-vm", Severity::kCritical},
    ProblemKind{"disk-unlocked", Severity::kCritical},
    ProblemKind{"locks-blocked", Severity::kCritical},
    ProblemKind{"etcd-alarm", Severity::kCritical},
    ProblemKind{"vm-failed", Severity::kWarning},
    ProblemKind{"change-not-applied", Severity::kWarning},
    ProblemKind{"guest-rings-unserved", Severity::kWarning},
    ProblemKind{"ring-slots-low", Severity::kWarning},
    ProblemKind{"zombie-domains", Severity::kWarning},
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
    ProblemKind{"pool-check-failed", Severity::kWarning},
    ProblemKind{"pool-host-down", Severity::kWarning},
    ProblemKind{"pool-misconfigured", Severity::kWarning},
    ProblemKind{"copy-stale", Severity::kWarning},
    ProblemKind{"lock-mismatch", Severity::kWarning},
    ProblemKind{"migration-unfinished", Severity::kWarning},
    ProblemKind{"certificate-expiring", Severity::kWarning},
    ProblemKind{"ha-degraded", Severity::kWarning},
    ProblemKind{"etcd-degraded", Severity::kWarning},
    ProblemKind{"etcd-nearly-full", Severity::kWarning},
    ProblemKind{"etcd-endpoint-conflict", Severity::kWarning},
    ProblemKind{"lock-saved", Severity::kInfo},
    ProblemKind{"etcd-peers-unchecked", Severity::kInfo},
    ProblemKind{"history-disabled", Severity::kInfo},
    ProblemKind{"history-expiry-delayed", Severity::kInfo},
    ProblemKind{"history-quota-exceeded", Severity::kInfo},
    ProblemKind{"guest-quota-exceeded", Severity::kInfo},
    ProblemKind{"guests-cut-off", Severity::kInfo},
};

/// An entry of kProblemKinds, selected by name. An unknown name does not compile.
struct KnownProblem {
  consteval KnownProblem(const char* name)  // NOLINT(google-explicit-constructor)
      : kind(*std::ranges::find(kProblemKinds, std::string_view(name), &ProblemKind::name)) {}
  ProblemKind kind;
};

}  // namespace vxs::client
