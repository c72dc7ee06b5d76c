// Reads one field of the reply to CONTROL vxs-status.
#pragma once

#include <string>
#include <string_view>

namespace vxs::support {

// Returns the field as text, or "" if it is not set. `name` is spelt as in `vxs status --all`, such
// as "history-state". Throws std::invalid_argument if no such field is defined.
std::string status_field(std::string_view reply, std::string name);

}  // namespace vxs::support
