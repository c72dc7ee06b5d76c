// Prints errors, warnings and notes on standard error.
#pragma once

#include <string>

#include "store/base/result.hh"

namespace vxs::tools {

/// Prints "vxs: <message>" on stderr.
void print_error(const std::string& message);
/// Also prints the hint on its own line, including the one for permission errors (permission.hh).
void print_error(const Error& error);
/// Like print_error(), but starts with "warning: <effect>: ".
void print_warning(const std::string& effect, const Error& cause);

}  // namespace vxs::tools
