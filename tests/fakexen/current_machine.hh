// Process-wide state and helpers of the preloaded library.
#pragma once

#include <cerrno>

#include "tests/fakexen/machine.hh"

namespace vxs::fakexen {

// Returns the machine in FAKEXEN_DIR, which is opened on the first call. Returns nullptr if the
// variable is unset, which simulates a host without Xen. An unusable directory is a bug in the
// test, so it terminates the process with a message.
Machine* current_machine();

// Returns the domain in which this process runs: FAKEXEN_DOMID, or 0 if that is unset.
uint32_t current_domid();

// Converts a result to the C convention: 0 or the port on success, and -1 with errno set on
// failure.
inline int to_c_result(const Result<void>& result) {
  if (result) return 0;
  errno = result.error();
  return -1;
}
inline int to_c_result(const Result<Port>& result) {
  if (result) return static_cast<int>(*result);
  errno = result.error();
  return -1;
}

}  // namespace vxs::fakexen
