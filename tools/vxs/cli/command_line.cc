#include "tools/vxs/cli/command_line.hh"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cstdlib>
#include <ctime>
#include <iostream>
#include <map>
#include <utility>

#include "store/base/cli11/cli11.hh"
#include "store/base/cli11/help.hh"
#include "store/base/text.hh"
#include "store/base/version.hh"
#include "tools/vxs/cli/help_style.hh"
#include "tools/vxs/context/exit_code.hh"
#include "tools/vxs/output/output.hh"

namespace vxs::tools {
namespace {

/// The variables that receive the global options.
struct GlobalOptions {
  CommonOptions common;
  std::string colour = "auto";
};

void add_global_options(CLI::App& app, GlobalOptions& globals) {
  auto& [common, colour] = globals;
  app.add_option("--state-dir", common.state_dir,
                 "Use this state directory (default: the daemon's)")
      ->type_name("DIR");
  app.add_option("--config", common.config, "Read this vxenstored configuration file")
      ->type_name("FILE");
  app.add_option("-R,--repository", common.repository,
                 "Read this history, report, log or dump (default: $VXS_REPOSITORY, or the "
                 "daemon's history)")
      ->type_name("PATH");
  app.add_option("--host", common.host, "Read the history of this host of the pool, alive or dead")
      ->type_name("NAME")
      ->check([](const std::string& name) -> std::string {
        return name.empty() ? "expected the name of a host" : "";
      });
  app.add_option("--branch", common.branch,
                 "If an archive has several histories, read the one with this branch")
      ->type_name("NAME");
  app.add_flag("--trust-index", common.trust_index,
               "Use the index of a copy, which is faster; check it with vxs fsck first");
  app.add_option("--color", colour,
                 "Use colour: auto (default), always or never; always if WHEN is omitted")
      ->type_name("WHEN")
      ->check(CLI::IsMember({"auto", "always", "never"}));
  app.add_flag_callback(
      "--utc",
      [] {
        setenv("TZ", "UTC0", 1);
        tzset();
      },
      "Print and interpret times in UTC");
  app.add_flag("--json", common.json, "Print one JSON object per line");
  app.add_flag("--no-pager", common.no_pager, "Do not use a pager ($VXS_PAGER, $PAGER or less)");
}

/// The command that each CLI11 subcommand was created from.
using CommandMap = std::map<const CLI::App*, Command>;

/// Adds `command` and its subcommands to `parent` and to `commands`.
CLI::App& add_command(CLI::App& parent, Command command, GlobalOptions& globals,
                      CommandMap& commands) {
  CLI::App& app = *cli11::add_subcommand(parent, command.name, command.description);
  cli11::declare(app, command);
  if (command.forwarded_arguments != nullptr) {
    app.prefix_command()->fallthrough(false);
    // Without fallthrough, the global options must be declared again.
    app.option_defaults()->group("");
    add_global_options(app, globals);
  }
  for (const Command& subcommand : command.subcommands) {
    add_command(app, subcommand, globals, commands);
  }
  commands.emplace(&app, std::move(command));
  return app;
}

/// Returns `vxs help` and `vxs version`. They have no action: parse_command_line() runs them.
std::array<Command, 2> built_in_commands(std::vector<std::string>& help_topic) {
  Command help("help", "Show help for vxs or for a command");
  help.add("COMMAND", &help_topic, "Command to describe");
  help.examples = {"vxs help log", "vxs help pin add"};
  help.supports_json = false;
  Command version("version", "Print the version");
  version.examples = {"vxs version"};
  version.supports_json = false;
  return {std::move(help), std::move(version)};
}

/// Rejects values that CLI11 accepts: an empty string, which usually comes from an unset shell
/// variable, and a negative count, which would wrap around.
void add_value_checks(CLI::App& command) {
  for (CLI::Option* const option : command.get_options()) {
    if (option->get_positional() || option->get_items_expected_max() == 0) continue;
    const bool is_count = option->get_type_name() == "COUNT";
    option->check([is_count, name = option->get_name()](const std::string& value) -> std::string {
      if (!value.empty() && !(is_count && value.starts_with('-'))) return {};
      return fmt::format("invalid value '{}' for {}: expected {}", value, name,
                         is_count ? "a non-negative integer" : "a non-empty value");
    });
  }
  for (CLI::App* const subcommand : command.get_subcommands([](CLI::App*) { return true; }))
    add_value_checks(*subcommand);
}

/// Replaces --color without a value by --color=always. An option with an optional value would
/// consume the command name in `vxs --color log`.
std::vector<const char*> expand_bare_colour(const CLI::App& app, int argc,
                                            const char* const* argv) {
  std::vector<const char*> args(argv, argv + argc);
  for (std::size_t i = 1; i < args.size() && std::string_view(args[i]) != "--"; ++i) {
    if (std::string_view(args[i]) != "--color") continue;
    const bool is_bare = i + 1 == args.size() || args[i + 1][0] == '-' || args[i + 1][0] == '/' ||
                         cli11::find_subcommand(app, args[i + 1]) != nullptr;
    if (is_bare) args[i] = "--color=always";
  }
  return args;
}

/// Returns the first operand unless it is a command. CLI11 would skip it, and take a later word as
/// the command.
std::optional<std::string> find_unknown_command(const CLI::App& app,
                                                const std::vector<const char*>& args) {
  for (std::size_t i = 1; i < args.size(); ++i) {
    const std::string word = args[i];
    if (!word.starts_with('-'))
      return cli11::find_subcommand(app, word) == nullptr ? std::optional(word) : std::nullopt;
    const std::size_t equals = word.find('=');
    const CLI::Option* const option = app.get_option_no_throw(word.substr(0, equals));
    if (option == nullptr) break;
    if (equals == std::string::npos && option->get_items_expected_max() != 0) ++i;
  }
  return std::nullopt;
}

/// Returns true for the second word of "27 Dec" or "1:00 PM".
bool is_time_word(std::string_view word) {
  std::tm ignored{};
  const std::string text(word);
  return std::ranges::any_of(std::array{"%b", "%p"}, [&](const char* format) {
    const char* const end = ::strptime(text.c_str(), format, &ignored);
    return end != nullptr && *end == '\0';
  });
}

/// Returns the error for a time that the shell has split, as in `--since 2026-12-31 07:22`. Its
/// first word alone would select another period.
std::optional<std::string> find_unquoted_time(const std::vector<const char*>& args) {
  constexpr std::size_t kMaxWords = 6;
  for (std::size_t i = 1; i + 1 < args.size() && std::string_view(args[i]) != "--"; ++i) {
    std::string_view value = args[i];
    const std::string_view option = consume_until(value, '=');
    if (option != "--since" && option != "--until" && option != "--at") continue;
    std::string text(value.empty() ? args[++i] : value), time, foreign;
    for (std::size_t next = i + 1; next < std::min(args.size(), i + kMaxWords); ++next) {
      // An option such as -5 or -1000 is not a time zone.
      const std::string_view word = args[next];
      if (word.starts_with('-') && !word.starts_with("-0")) break;
      text.append(" ").append(word);
      if (reader::parse_simple_revision(text)) time = text;
      if (text.find_first_not_of("0123456789:") + word.size() + 1 == text.size() &&
          is_time_word(word))
        foreign = text;
    }
    if (!time.empty())
      return fmt::format("a time of several words needs quotes: {} '{}'", option, time);
    if (!foreign.empty())
      return fmt::format("invalid time '{}': write it as '2026-12-27 13:00', in quotes", foreign);
  }
  return std::nullopt;
}

int print_usage_error(const CLI::App& command, const std::string& message) {
  std::cerr << "vxs: " << printable(message) << '\n'
            << cli11::format_short_usage(command, kHelpStyle);
  return kExitUsage;
}

/// Implements `vxs help [COMMAND...]`. Returns the exit code.
int print_help_topic(const CLI::App& app, const std::vector<std::string>& topic) {
  const CLI::App* command = &app;
  for (const std::string& name : topic) {
    if (command->get_prefix_command()) break;  // its subcommands belong to another program
    const CLI::App* const subcommand = cli11::find_subcommand(*command, name);
    if (subcommand == nullptr) {
      return print_usage_error(*command,
                               cli11::describe_unknown_command(*command, name, kHelpStyle));
    }
    command = subcommand;
  }
  std::cout << cli11::format_help(*command, kHelpStyle);
  return kExitOk;
}

}  // namespace

std::optional<Invocation> parse_command_line(const std::vector<CommandGroup>& groups, int argc,
                                             const char* const* argv, int& exit_code) {
  const auto parser = cli11::make_app("Inspect and manage vxenstored and its history", "vxs");
  CLI::App& app = *parser;
  const std::string version = "vxs " + std::string(vxs::version());
  app.set_help_flag("-h,--help", "Show help");
  app.require_subcommand(1);
  app.fallthrough();
  GlobalOptions globals;
  add_global_options(app, globals);
  app.set_version_flag("--version", version, "Print the version");
  CommandMap commands;
  for (const CommandGroup& group : groups) {
    for (const auto describe : group.commands) {
      Command command = describe();
      globals.common.subjects[command.name] = command.needs().subject;
      add_command(app, std::move(command), globals, commands).group(group.title);
    }
  }
  std::vector<std::string> help_topic;
  for (const Command& command : built_in_commands(help_topic)) {
    add_command(app, command, globals, commands).group("Other commands");
  }
  add_value_checks(app);
  // Set last, because subcommands inherit the footer when they are created.
  app.footer(
      "Exit status:\n"
      "  0  Success\n"
      "  1  Nothing matched, or a problem was found\n"
      "  2  Invalid command line or configuration\n"
      "  3  The daemon, journal or history cannot be accessed\n"
      "  4  (why) An operation is still in progress\n"
      "  5  The answer is unknown, because the source lacks the moment or value");
  exit_code = kExitOk;
  if (argc <= 1) {
    std::cout << cli11::format_overview(app, kHelpStyle);
    return std::nullopt;
  }
  const std::vector<const char*> args = expand_bare_colour(app, argc, argv);
  if (const auto name = find_unknown_command(app, args)) {
    exit_code = print_usage_error(app, cli11::describe_unknown_command(app, *name, kHelpStyle));
    return std::nullopt;
  }
  if (const auto error = find_unquoted_time(args)) {
    print_error(*error);
    exit_code = kExitUsage;
    return std::nullopt;
  }
  try {
    cli11::parse(app, argc, args.data());
  } catch (const CLI::ParseError& error) {
    const CLI::App& command = cli11::selected_command(app);
    // `vxs lgo --help` and `vxs export --version 1 FILE` are mistakes and must not succeed.
    const bool has_extras = app.remaining_size() != 0;
    if (error.get_name() == "CallForVersion" && !has_extras) {
      std::cout << version << '\n';
    } else if (error.get_name() == "CallForHelp" && (!has_extras || &command != &app)) {
      std::cout << cli11::format_help(command, kHelpStyle);
    } else {
      exit_code = print_usage_error(command, cli11::describe_parse_error(app, error, kHelpStyle));
    }
    return std::nullopt;
  }
  const CLI::App& selected = cli11::selected_command(app);
  Command& command = commands.at(&selected);
  if (globals.common.json && !command.supports_json) {
    exit_code = print_usage_error(selected, "'" + command.name + "' does not support --json");
    return std::nullopt;
  }
  if (app.got_subcommand("help")) {
    exit_code = print_help_topic(app, help_topic);
    return std::nullopt;
  }
  if (app.got_subcommand("version")) {
    std::cout << version << '\n';
    return std::nullopt;
  }
  if (command.forwarded_arguments != nullptr) *command.forwarded_arguments = selected.remaining();
  globals.common.colour = globals.colour == "always"  ? ColourMode::kAlways
                          : globals.colour == "never" ? ColourMode::kNever
                                                      : ColourMode::kAuto;
  return Invocation{globals.common, std::move(command),
                    cli11::format_short_usage(selected, kHelpStyle)};
}

}  // namespace vxs::tools
