// Formats the health of a store in the Prometheus text exposition format.
#pragma once

#include <string>

#include "tools/vxs/health/health_snapshot.hh"

namespace vxs::tools {

/// Returns all metrics as ASCII text. The manual page describes them, and tools/monitoring contains
/// alert rules and a dashboard that use them.
[[nodiscard]] std::string format_metrics(const HealthSnapshot& health);

}  // namespace vxs::tools
