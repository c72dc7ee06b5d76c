// The filter through which every line of `vxs report` passes (Output::filter_lines).
#pragma once

#include <string>
#include <string_view>

namespace vxs::tools {

/// Masks the credentials in one line of a report, given without its newline. If `is_json`, the
/// strings of the line are masked at any depth, including those encoded by add_bytes(), and the
/// result is valid JSON.
[[nodiscard]] std::string filter_report_line(std::string_view line, bool is_json);

}  // namespace vxs::tools
