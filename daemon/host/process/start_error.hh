// The error type for start-up failures.
#pragma once

#include <string>

#include <tl/expected.hpp>

namespace vxs::process {

/// A message for the administrator, printed to standard error before the daemon exits with status
/// 1. The text has no trailing newline, and untrusted bytes in it are escaped.
struct StartError {
  std::string text;
  int code = 0;  ///< errno of the failed system call, or 0 if there was none
};

template <typename T>
using StartResult = tl::expected<T, StartError>;

/// Returns an error with the text "<what>: <strerror(code)>".
[[nodiscard]] tl::unexpected<StartError> start_error(const std::string& what, int code);
[[nodiscard]] tl::unexpected<StartError> start_error(const std::string& what);

}  // namespace vxs::process
