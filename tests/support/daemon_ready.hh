// Helpers for checking the prerequisites of a daemon under test and waiting until it is ready.
#pragma once

#include <chrono>
#include <string>

#include "tests/support/child_process.hh"

namespace vxs::support {

// Returns the value of an environment variable that ctest sets. Throws std::runtime_error if it is
// not set.
std::string required_env(const char* name);

// Throws std::runtime_error if `path` is not readable. The message includes `remedy`, the command
// that builds or installs the file.
void require_program(const std::string& path, const std::string& remedy);

// Waits until the daemon replies to READ / on the socket (I7). Throws std::runtime_error with the
// contents of the file `output` if the process exits or the timeout expires.
void wait_for_daemon_ready(ChildProcess& process, const std::string& socket_path,
                           const std::string& output, std::chrono::milliseconds timeout);

}  // namespace vxs::support
