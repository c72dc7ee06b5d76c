#include "replication/app/usage.hh"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <vector>

#include "store/base/cli11/cli11.hh"
#include "store/base/version.hh"

namespace vxs::replication {
namespace {

constexpr const char* kExitCodes =
    "Exit status:\n  0  Success\n  1  A problem was found, nothing matched, or the operation was "
    "refused\n  2  Invalid "
    "command line or configuration\n  3  etcd or the journal is unavailable\n";

/// Returns the innermost command that the command line selected.
const CLI::App& selected_command(const CLI::App& app) {
  const CLI::App* command = &app;
  while (!command->get_subcommands().empty()) command = command->get_subcommands().front();
  return *command;
}

/// Returns the subcommands that `command` defines, selected or not.
std::vector<const CLI::App*> defined_subcommands(const CLI::App& command) {
  return command.get_subcommands([](const CLI::App*) { return true; });
}

/// Returns the command as users type it. The pool commands are run through vxs.
std::string full_name(const CLI::App& command) {
  if (command.get_name() == "pool") return "vxs pool";
  const CLI::App* const parent = command.get_parent();
  return parent == nullptr ? command.get_name() : full_name(*parent) + " " + command.get_name();
}

std::string usage_line(const CLI::App& command) {
  std::string text = "Usage: " + full_name(command) + " [OPTIONS]";
  for (const CLI::Option* option : command.get_options()) {
    if (!option->get_positional()) continue;
    const std::string name = option->get_name();
    if (option->get_required()) {
      text += " " + name;
    } else {
      text += " [" + name + (option->get_expected_max() > 1 ? "...]" : "]");
    }
  }
  if (!defined_subcommands(command).empty()) {
    text += command.get_require_subcommand_min() > 0 ? " COMMAND" : " [COMMAND]";
  }
  return text + "\n";
}

/// Formats one entry of a help section. `description` may span several lines.
std::string help_row(const std::string& name, const std::string& description) {
  std::string text = fmt::format("  {:<22}", name);
  const std::string indent(24, ' ');
  if (text.back() != ' ') text += "\n" + indent;
  for (const char c : description) {
    text += c;
    if (c == '\n') text += indent;
  }
  return text + "\n";
}

/// Formats the positional arguments or the options of `command`, except --help.
std::string option_rows(const CLI::App& command, bool positional) {
  std::string text;
  for (const CLI::Option* option : command.get_options()) {
    if (option->get_positional() != positional || option == command.get_help_ptr()) continue;
    std::string name = positional ? option->get_name()
                                  : fmt::format("--{}", fmt::join(option->get_lnames(), ", --"));
    if (!positional && option->get_expected_max() > 0) name += " " + option->get_type_name();
    text += help_row(name, option->get_description());
  }
  return text;
}

/// Returns the first argument that no command or option accepted, or "" if there is none.
std::string first_unparsed(const CLI::App& app) {
  for (const std::string& argument : app.remaining(true)) {
    if (argument != "--") return argument;
  }
  return {};
}

}  // namespace

// CLI11's own formatter would print types and validators.
std::string help_text(const CLI::App& app, const CLI::App& command) {
  std::string text = usage_line(command) + "\n" + command.get_description() + "\n";
  const auto add_section = [&text](std::string_view title, const std::string& rows) {
    if (!rows.empty()) text += fmt::format("\n{}:\n{}", title, rows);
  };
  std::string commands;
  for (const CLI::App* subcommand : defined_subcommands(command)) {
    commands += help_row(subcommand->get_name(), subcommand->get_description());
  }
  add_section("Commands", commands);
  add_section("Arguments", option_rows(command, true));
  if (&command != &app) add_section("Options", option_rows(command, false));
  add_section("Global options",
              option_rows(app, false) + help_row("-h, --help", "Print this help and exit"));
  return fmt::format("{}\n{}\n{}", text, command.get_footer(), kExitCodes);
}

std::string describe_error(const CLI::ParseError& error, const CLI::App& command,
                           const std::string& unparsed) {
  if (unparsed.starts_with('-')) return fmt::format("unknown option '{}'", unparsed);
  std::vector<std::string> commands;
  for (const CLI::App* subcommand : defined_subcommands(command))
    commands.push_back(subcommand->get_name());
  if (!unparsed.empty()) {
    if (commands.empty()) return fmt::format("unexpected argument '{}'", unparsed);
    return fmt::format("unknown command '{}': expected one of {}", unparsed,
                       fmt::join(commands, ", "));
  }
  std::string message = error.what();
  const std::string kind = error.get_name();
  if (kind == "RequiredError" && !commands.empty()) {
    return fmt::format("missing command: expected one of {}", fmt::join(commands, ", "));
  }
  if (kind == "ArgumentMismatch") {
    const std::string option = message.substr(0, message.find_first_of(": "));
    const bool has_too_many = message.find("At Most") != std::string::npos;
    return (has_too_many ? "too many values for " : "missing value for ") + option;
  }
  if (kind == "ConversionError") return "invalid value: " + message.substr(message.find(": ") + 2);
  return message;
}

EarlyExit make_early_exit(const CLI::App& app, const CLI::ParseError& error) {
  const CLI::App& command = selected_command(app);
  const std::string unparsed = first_unparsed(app);
  if (error.get_name() == "CallForVersion" || (unparsed == "version" && &command == &app)) {
    return {0, fmt::format("vxenstored-replicate {}\n", vxs::version())};
  }
  if (error.get_name() == "CallForHelp" || unparsed == "help") return {0, help_text(app, command)};
  return {2, fmt::format("vxenstored-replicate: {}\n{}Run '{} --help' for more information.\n",
                         describe_error(error, command, unparsed), usage_line(command),
                         full_name(command))};
}

}  // namespace vxs::replication
