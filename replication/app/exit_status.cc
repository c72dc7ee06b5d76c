#include "replication/app/exit_status.hh"

#include <fmt/format.h>

#include <cstdio>

#include "store/base/error_text.hh"

namespace vxs::replication {

int report_error(int code, const std::string& message) {
  fmt::print(stderr, "vxenstored-replicate: {}\n", message);
  return code;
}

int report_error(int code, const Error& error) { return report_error(code, error_lines(error)); }

int report_failure(const std::string& prefix, const Error& error) {
  return report_error(error.kind == Error::Kind::kIo ? kExitUnavailable : kExitRefused,
                      prefix + error_lines(error));
}

}  // namespace vxs::replication
