#pragma once
// The exception for fatal benchmark errors, such as a daemon that fails to start, crashes or sends
// an unexpected reply. main() prints the message and exits with status 2.

#include <stdexcept>

namespace vxs::bench {

class BenchError : public std::runtime_error {
 public:
  using std::runtime_error::runtime_error;
};

}  // namespace vxs::bench
