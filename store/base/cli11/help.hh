// Formats the help and the usage errors of a program from its CLI11 command tree.
// Descriptions are wrapped; footers are printed verbatim.
#pragma once

#include <span>
#include <string>
#include <string_view>
#include <utility>

#include "store/base/cli11/cli11.hh"

namespace vxs::cli11 {

/// A name of a value, such as "REV", that several commands share.
struct Placeholder {
  std::string_view name, text;
  std::string_view hint{};  ///< for the error if an argument with this name is missing
};

/// The parts of the help that depend on the program.
struct HelpStyle {
  using Pair = std::pair<std::string_view, std::string_view>;
  /// A command's help explains only the placeholders that it uses.
  std::span<const Placeholder> placeholders{};
  /// Words that are not commands, and the commands that serve their purpose.
  std::span<const Pair> equivalents{};
  /// Names of commands, separated by spaces. Of several that are equally similar to a mistyped
  /// name, the earliest is suggested. Commands that are not listed come last.
  std::string_view suggestion_order{};
  /// An option of another program, which must not be taken for a mistyped one.
  std::string_view foreign_option{};
  /// The full name of a command that users run through another program, and the name they type.
  Pair typed_name{};
  /// Whether the help of each command lists the global options, or only refers to them.
  bool repeats_global_options = false;
};

/// Returns the innermost command on the parsed command line, or `root` if there is none.
[[nodiscard]] const CLI::App& selected_command(const CLI::App& root);

/// Returns the subcommand of `parent` with this name, or nullptr.
[[nodiscard]] const CLI::App* find_subcommand(const CLI::App& parent, const std::string& name);

[[nodiscard]] std::string format_help(const CLI::App& command, const HelpStyle& style);

/// Returns only the names of the commands, so that the text fits a terminal of 24 lines.
[[nodiscard]] std::string format_overview(const CLI::App& root, const HelpStyle& style);

/// Returns the lines that follow a usage error: the synopsis and a pointer to the help.
[[nodiscard]] std::string format_short_usage(const CLI::App& command, const HelpStyle& style);

/// Returns "unknown command 'lgo'", with a suggestion if `parent` has a similar subcommand.
[[nodiscard]] std::string describe_unknown_command(const CLI::App& parent, const std::string& name,
                                                   const HelpStyle& style);

/// Returns a one-line message for an error that parsing `root` has thrown.
[[nodiscard]] std::string describe_parse_error(const CLI::App& root, const CLI::ParseError& error,
                                               const HelpStyle& style);

}  // namespace vxs::cli11
