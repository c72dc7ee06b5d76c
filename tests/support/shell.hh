// Runs a shell command and captures its output.
#pragma once

#include <stdexcept>
#include <string>

#include "store/base/subprocess.hh"

namespace vxs::support {

// Runs `command` with /bin/sh and waits for it to exit. Standard error is inherited. Throws
// std::runtime_error if the shell cannot be started.
[[nodiscard]] inline CapturedOutput run_in_shell(const std::string& command) {
  const auto output = capture_output({.arguments = {"sh", "-c", command}, .program = "/bin/sh"});
  if (!output) throw std::runtime_error(output.error().message);
  return *output;
}

}  // namespace vxs::support
