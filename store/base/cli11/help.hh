// Formats the help and the usage errors of vxs from its CLI11 command tree.
// Descriptions are wrapped; footers are printed verbatim.
#pragma once

#include <string>
#include <vector>

#include "store/base/cli11/cli11.hh"

namespace vxs::tools {

/// Returns the innermost command on the parsed command line, or `root` if there is none.
[[nodiscard]] const CLI::App& selected_command(const CLI::App& root);

/// Returns the subcommand of `parent` with this name, or nullptr.
[[nodiscard]] const CLI::App* find_subcommand(const CLI::App& parent, const std::string& name);

[[nodiscard]] std::string format_help(const CLI::App& command);

/// Returns only the names of the commands, so that the text fits a terminal of 24 lines.
[[nodiscard]] std::string format_overview(const CLI::App& root);

/// Returns the lines that follow a usage error: the synopsis and a pointer to the help.
[[nodiscard]] std::string format_short_usage(const CLI::App& command);

/// Returns "unknown command 'lgo'", with a suggestion if `parent` has a similar subcommand.
[[nodiscard]] std::string describe_unknown_command(const CLI::App& parent, const std::string& name);

/// Returns a one-line message for an error that parsing `root` has thrown.
[[nodiscard]] std::string describe_parse_error(const CLI::App& root, const CLI::ParseError& error);

}  // namespace vxs::tools
