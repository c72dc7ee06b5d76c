// The JSON forms of the limits of an answer.
#pragma once

#include <string>

#include "store/history/reader/limit.hh"

namespace vxs::tools {

/// Returns the object that details a limit, such as `missing`, as one line. Returns "" if it has
/// none.
[[nodiscard]] std::string limit_json_line(const store::reader::Limit& limit);
/// Returns the `unknown` object for a limit that has decided the answer.
[[nodiscard]] std::string unknown_json_line(const store::reader::Limit& limit,
                                            const std::string& hint);

}  // namespace vxs::tools
