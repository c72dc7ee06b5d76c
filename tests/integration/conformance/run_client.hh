// Runs an external client program against a test daemon.
#pragma once

#include <string>
#include <vector>

namespace vxs::conformance {

struct ClientResult {
  int exit_code = -1;  ///< -1 if the program was killed by a signal or timed out.
  std::string output;  ///< Combined stdout and stderr.
};

/// Runs `argv` with XENSTORED_RUNDIR set to `rundir` and waits up to support::kDefaultTimeout for
/// it to exit. `environment` contains additional "NAME=value" entries.
ClientResult run_client(const std::string& rundir, const std::vector<std::string>& argv,
                        const std::vector<std::string>& environment = {});

}  // namespace vxs::conformance
