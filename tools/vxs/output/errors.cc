#include "tools/vxs/output/errors.hh"

#include <iostream>

#include "store/base/error_text.hh"
#include "tools/vxs/output/output.hh"
#include "tools/vxs/output/permission.hh"

namespace vxs::tools {

void print_error(const std::string& message) { std::cerr << "vxs: " << printable(message) << '\n'; }

void print_error(const Error& error) { print_error(error_lines(with_permission_hint(error))); }

void print_warning(const std::string& effect, const Error& cause) {
  print_error(with_context("warning: " + effect, cause).value());
}

}  // namespace vxs::tools
