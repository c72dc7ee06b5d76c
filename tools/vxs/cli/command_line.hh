// Parses the command line of vxs, and implements `vxs help` and `vxs version`.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "tools/vxs/cli/command.hh"
#include "tools/vxs/context/location.hh"

namespace vxs::tools {

struct Invocation {
  CommonOptions common;
  Command command;    ///< The selected command, whose options have their values.
  std::string usage;  ///< The text to print after a usage error.
};

/// Parses the command line. If there is no command to run (--help, --version or a usage error),
/// prints the appropriate text, sets `exit_code` and returns nullopt.
[[nodiscard]] std::optional<Invocation> parse_command_line(const std::vector<CommandGroup>& groups,
                                                           int argc, const char* const* argv,
                                                           int& exit_code);

}  // namespace vxs::tools
