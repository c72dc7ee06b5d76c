// Formats the health of a store in the Prometheus text exposition format.
#pragma once

#include <string>

#include "tools/vxs/survey.hh"

namespace vxs::tools {

/// Returns all metrics as ASCII text. The manual page describes them, and tools/monitoring contains
/// alert rules and a dashboard that use them.
[[nodiscard]] std::string metrics_text(const Survey& survey);

}  // namespace vxs::tools
