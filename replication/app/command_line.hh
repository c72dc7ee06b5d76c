// Parses the command line of vxenstored-replicate.
#pragma once

#include <string>

#include "replication/app/commands.hh"
#include "store/base/result.hh"

namespace vxs::replication {

/// The result of a command line that runs no command: the newline-terminated text to print (help,
/// version or a usage error) and the exit status.
struct EarlyExit {
  int exit_code = 0;
  std::string message;
};

struct Invocation {
  Options options;
  Command command;  ///< the selected command, whose options have their values
};

/// Parses the command line, and then the configuration files for the settings that it did not set.
[[nodiscard]] Result<Invocation, EarlyExit> parse_command_line(int argc, const char* const* argv);

}  // namespace vxs::replication
