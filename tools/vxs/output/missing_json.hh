// The JSON form of a missing range of the history.
#pragma once

#include <string>

#include "store/history/reader/boundary.hh"

namespace vxs::tools {

/// Returns an `expired` or a `missing` object, as one line.
[[nodiscard]] std::string missing_json_line(const store::reader::MissingRange& range);

}  // namespace vxs::tools
