// Runs a shell command and captures its output.
#pragma once

#include <string>

namespace vxs::support {

struct ShellResult {
  int wait_status = -1;  // As returned by waitpid().
  std::string output;    // Standard output only. Standard error is inherited.
};

// Runs `command` with /bin/sh and waits for it to exit. Throws std::runtime_error if the shell
// cannot be started.
[[nodiscard]] ShellResult run_in_shell(const std::string& command);

}  // namespace vxs::support
