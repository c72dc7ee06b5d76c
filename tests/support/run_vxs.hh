// Helpers that run the vxs binary of the current build.
#pragma once

#include <map>
#include <string>
#include <vector>

namespace vxs::test {

struct VxsResult {
  /// The exit status, or 128 plus the signal number if a signal terminated vxs.
  int exit_code = -1;
  std::string out, err;
};

/// Returns $VXS_BUILD_DIR/tools/vxs.
[[nodiscard]] std::string vxs_binary();
/// Runs vxs to completion and captures stdout and stderr. TZ defaults to UTC. Throws
/// std::runtime_error if vxs runs for more than 60 s.
[[nodiscard]] VxsResult run_vxs(const std::vector<std::string>& arguments,
                                const std::map<std::string, std::string>& environment = {});
/// Runs vxs on a new pseudo-terminal. The result's `out` contains all terminal output, with "\r\n"
/// line endings.
[[nodiscard]] VxsResult run_vxs_on_terminal(const std::vector<std::string>& arguments,
                                            const std::map<std::string, std::string>& environment);

}  // namespace vxs::test
