// Helper for reading a whole file in a test.
#pragma once

#include <string>

#include "store/base/read_text.hh"

namespace vxs::support {

// Returns the contents of a file, or "" if it is missing or unreadable.
inline std::string contents(const std::string& path) { return read_text(path).value_or(""); }

}  // namespace vxs::support
