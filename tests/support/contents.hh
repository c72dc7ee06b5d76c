// Tests read whole files with contents().
#pragma once

#include <string>

#include "store/read_text.hh"

namespace vxs::support {

// The result is empty if the file is missing or cannot be read.
inline std::string contents(const std::string& path) { return store::read_text(path).value_or(""); }

}  // namespace vxs::support
