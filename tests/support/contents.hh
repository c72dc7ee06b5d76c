// What is in a file.
#pragma once

#include <string>

#include "store/read_text.hh"

namespace vxs::support {

// Empty if the file is not there, or cannot be read.
inline std::string contents(const std::string& path) { return store::read_text(path).value_or(""); }

}  // namespace vxs::support
