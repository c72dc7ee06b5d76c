// Suggests a correction for a mistyped name.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace vxs::cli11 {

/// Returns "; did you mean '<prefix><name>'?" for the name closest to `typed`, or "".
[[nodiscard]] std::string did_you_mean(const std::string& typed,
                                       const std::vector<std::string>& names,
                                       std::string_view prefix = "");

}  // namespace vxs::cli11
