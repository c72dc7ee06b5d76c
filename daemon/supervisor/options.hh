// Command-line parsing for vxenstored-supervise.
#pragma once

#include <string>

#include "daemon/supervisor/supervisor.hh"
#include "store/base/result.hh"

namespace vxs::supervisor {

struct CommandLine {
  Options options;
  bool syslog = false;
};

/// Tells the caller to print `text`, which ends with a newline, and exit. The exit code is 0 for
/// --help and --version, and 2 for a usage error.
struct UsageExit {
  int exit_code = 0;
  std::string message;
};

/// Option parsing stops at "--" or at the first argument that is not an option.
[[nodiscard]] Result<CommandLine, UsageExit> parse_command_line(int argc, char** argv);

}  // namespace vxs::supervisor
