#include "store/base/cli11/help.hh"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <array>
#include <optional>
#include <string_view>
#include <utility>

#include "store/base/cli11/cli11.hh"
#include "store/base/cli11/suggestion.hh"
#include "store/base/error_text.hh"
#include "store/base/text.hh"

namespace vxs::tools {
namespace {

constexpr std::size_t kHelpColumns = 80;

/// Decides between commands that are equally similar to a mistyped name: the earlier one is
/// suggested. Commands that are not listed come last.
constexpr std::string_view kSuggestionOrder =
    "why vms top restore wait watches report web log show ls read diff blame path status "
    "metrics quota fsck pin redact export import";

/// Placeholders that several commands share. A command's help explains only the ones that it uses.
constexpr std::array<std::pair<const char*, const char*>, 4> kPlaceholders{{
    {"REV",
     "A revision: a sequence number (83, '#83'), commit ID, pin, HEAD, HEAD~3, 23^, or a time (1h, "
     "'1 hour ago', today, yesterday, 07:24, 2026-11-22T07:24:05, @1700000000)"},
    {"VM",
     "A name (web1, web1/7), UUID, domid (7, dom7) or domain instance (dom7#161, web1@07:24)"},
    {"PATH",
     "A Xenstore path: absolute, relative to /local/domain/0, or relative to a VM's domain path "
     "(web1:device/vif/0/state)"},
    {"AUTHOR",
     "A client as vxs prints it: a command (xl), a process ('xl[656]'), a VM, 'dom0 kernel' or "
     "daemon"},
}};

/// Words that are not commands, and the commands that serve their purpose. `xl list` and
/// `docker ps` list VMs.
constexpr auto kEquivalents = std::to_array<std::pair<std::string_view, std::string_view>>({
    {"activity", "'top time'"},
    {"at", "'ls --at REV' or 'read --at REV'"},
    {"cat", "'read'"},
    {"compare", "'diff'"},
    {"conflicts", "'log --failed' or 'top conflicts'"},
    {"diagnose", "'why'"},
    {"get", "'read'"},
    {"grep", "'log --grep'"},
    {"gui", "'web'"},
    {"history", "'log'"},
    {"list", "'vms'"},
    {"names", "'vms --names'"},
    {"ps", "'vms'"},
    {"races", "'log --races'"},
    {"retention", "'status --history'"},
    {"revert", "'restore'"},
    {"rm", "the program 'xenstore-rm'"},
    {"search", "'log --grep'"},
    {"tree", "'ls'"},
    {"ui", "'web'"},
    {"undo", "'restore'"},
    {"write", "the program 'xenstore-write'"},
});

/// Pairs of a term and its explanation.
using HelpRows = std::vector<std::pair<std::string, std::string>>;

/// Wraps one paragraph. The caller has already filled the first `indent` columns.
std::string wrap_help_text(std::string_view text, std::size_t indent) {
  std::string out;
  std::size_t column = indent;
  for (const std::string_view word : split_nonempty(text, ' ')) {
    if (column > indent && column + 1 + word.size() > kHelpColumns) {
      out += '\n' + std::string(indent, ' ');
      column = indent;
    } else if (column > indent) {
      out += ' ';
      ++column;
    }
    out += word;
    column += word.size();
  }
  return out + '\n';
}

std::string help_section(std::string_view title, const HelpRows& rows, std::size_t width = 0) {
  if (rows.empty()) return {};
  for (const auto& row : rows) width = std::max(width, row.first.size());
  std::string out = fmt::format("\n{}:\n", title);
  for (const auto& [term, text] : rows) {
    out += fmt::format("  {:<{}}  {}", term, width, wrap_help_text(text, width + 4));
  }
  return out;
}

std::vector<const CLI::App*> all_subcommands(const CLI::App& command) {
  return command.get_subcommands([](const CLI::App*) { return true; });
}

std::vector<const CLI::Option*> visible_options(const CLI::App& command) {
  return command.get_options(
      [](const CLI::Option* candidate) { return !candidate->get_group().empty(); });
}

/// Returns the full name of a command, such as "vxs pin add".
std::string qualified_name(const CLI::App& command) {
  const CLI::App* const parent = command.get_parent();
  return parent == nullptr ? command.get_name()
                           : qualified_name(*parent) + ' ' + command.get_name();
}

std::string command_summary(const CLI::App& command) {
  const std::string description = command.get_description();
  return description.substr(0, description.find('\n'));
}

/// Returns "--since REV", "--follow" or "PATH". CLI11 appends validators to the type name after a
/// colon, so a type name must not contain one.
std::string option_synopsis(const CLI::Option& option) {
  if (option.get_positional()) return option.get_name(/*positional=*/true);
  if (option.get_items_expected_max() == 0) return option.get_name();
  const std::string type = option.get_type_name();
  return option.get_name() + ' ' + type.substr(0, type.find(':'));
}

std::string command_synopsis(const CLI::App& command) {
  const std::string name = qualified_name(command);
  if (command.get_parent() == nullptr) return name + " [OPTIONS] COMMAND [ARGS...]";
  if (command.get_prefix_command()) return name + " [OPTIONS] [COMMAND [ARGS...]]";
  std::string forms;
  for (const CLI::App* const subcommand : all_subcommands(command)) {
    forms += (forms.empty() ? "" : "\n       ") + command_synopsis(*subcommand);
  }
  if (!forms.empty()) return forms;
  std::string options;
  std::string arguments;
  for (const CLI::Option* const option : visible_options(command)) {
    std::string text = option_synopsis(*option);
    if (!option->get_positional()) {
      if (option->get_required()) options += ' ' + text;
      continue;
    }
    if (option->get_expected_max() > 2) text += "...";
    arguments += option->get_required() ? ' ' + text : " [" + text + ']';
  }
  return name + " [OPTIONS]" + options + arguments;
}

std::string command_list(const CLI::App& command) {
  if (command.get_parent() != nullptr) {
    HelpRows rows;
    for (const CLI::App* const subcommand : all_subcommands(command)) {
      rows.emplace_back(subcommand->get_name(), command_summary(*subcommand));
    }
    return help_section("Commands", rows);
  }
  std::size_t width = 0;
  for (const CLI::App* const subcommand : all_subcommands(command)) {
    width = std::max(width, subcommand->get_name().size());
  }
  std::string out;
  HelpRows rows;
  const auto subcommands = all_subcommands(command);
  for (std::size_t i = 0; i < subcommands.size(); ++i) {
    const std::string& group = subcommands[i]->get_group();
    rows.emplace_back(subcommands[i]->get_name(), command_summary(*subcommands[i]));
    const bool ends_group = i + 1 == subcommands.size() || subcommands[i + 1]->get_group() != group;
    if (ends_group) out += help_section(group, std::exchange(rows, {}), width);
  }
  return out;
}

std::string describe_unknown_option(const CLI::App& command, const std::string& argument) {
  const std::string name = argument.substr(0, argument.find('='));
  if (command.get_option_no_throw(name) != nullptr) {
    return fmt::format("option '{}' must follow '{}'", name, command.get_name());
  }
  std::vector<std::string> names;
  for (const CLI::App* ancestor = &command; ancestor != nullptr;
       ancestor = ancestor->get_parent()) {
    for (const CLI::Option* const option : visible_options(*ancestor)) {
      names.insert(names.end(), option->get_lnames().begin(), option->get_lnames().end());
    }
  }
  // Git's --stat is no abbreviation of --state-dir.
  const bool may_be_typo = name.starts_with("--") && name != "--stat";
  return fmt::format("unknown option '{}'{}", name,
                     may_be_typo ? did_you_mean(name.substr(2), names, "--") : "");
}

/// Describes the first argument that no command or option accepted.
std::optional<std::string> describe_extra_argument(const CLI::App& root) {
  const CLI::App& command = selected_command(root);
  for (const std::string& extra : root.remaining()) {
    if (extra == "--") continue;
    if (extra.size() > 1 && extra.starts_with('-')) return describe_unknown_option(command, extra);
    if (!all_subcommands(command).empty()) return describe_unknown_command(command, extra);
    return fmt::format("unexpected argument '{}'", extra);
  }
  return std::nullopt;
}

/// CLI11 exposes the details of an error only as text. Unrecognised messages pass unchanged.
std::string reword_parser_message(const CLI::ParseError& error) {
  const std::string kind = error.get_name();
  std::string text = error.what();
  if (const auto names = split_once(text, " excludes "); names && kind == "ExcludesError") {
    return fmt::format("{} cannot be combined with {}", names->first, names->second);
  }
  const auto parts = split_once(text, ": ");
  if (!parts) return text;
  const auto& [subject, detail] = *parts;
  if (kind == "ArgumentMismatch") {
    if (detail.ends_with("missing")) return fmt::format("option {} requires a value", subject);
    return fmt::format("too many values for {}", subject);
  }
  if (const auto value = split_once(detail, " = "); value && kind == "ConversionError") {
    return fmt::format("invalid value '{}' for {}: expected a non-negative integer", value->second,
                       value->first);
  }
  if (const auto value = split_once(detail, " not in {"); value && detail.ends_with('}')) {
    const std::string_view choices = value->second.substr(0, value->second.size() - 1);
    return fmt::format("invalid value '{}' for {}: expected one of {}", value->first, subject,
                       fmt::join(split(choices, ','), ", "));
  }
  return kind == "ValidationError" && detail.starts_with("invalid ") ? std::string(detail) : text;
}

}  // namespace

const CLI::App& selected_command(const CLI::App& root) {
  const auto parsed = root.get_subcommands();
  return parsed.empty() ? root : selected_command(*parsed.front());
}

const CLI::App* find_subcommand(const CLI::App& parent, const std::string& name) {
  for (const CLI::App* const subcommand : all_subcommands(parent)) {
    if (subcommand->check_name(name)) return subcommand;
  }
  return nullptr;
}

std::string format_help(const CLI::App& command) {
  const bool is_root = command.get_parent() == nullptr;
  std::string out;
  const std::string description = command.get_description();
  for (const std::string_view line : split_lines(description)) out += wrap_help_text(line, 0);
  out += "\nUsage: " + command_synopsis(command) + '\n';
  out += command_list(command);

  HelpRows arguments;
  HelpRows options;
  std::string synopses;  // and the descriptions of arguments, which may use placeholders too
  for (const CLI::Option* const option : visible_options(command)) {
    const std::string synopsis = option_synopsis(*option);
    synopses += synopsis + ' ';
    if (option->get_positional()) {
      synopses += option->get_description() + ' ';
      arguments.emplace_back(synopsis, option->get_description());
      continue;
    }
    const bool has_both_names = !option->get_snames().empty() && !option->get_lnames().empty();
    const std::string prefix = has_both_names               ? '-' + option->get_snames()[0] + ", "
                               : synopsis.starts_with("--") ? "    "
                                                            : "";
    options.emplace_back(prefix + synopsis, option->get_description());
  }
  // CLI11 lists --help first.
  if (!options.empty()) std::ranges::rotate(options, options.begin() + 1);
  out += help_section("Arguments", arguments);
  out += help_section(is_root ? "Global options" : "Options", options);

  HelpRows placeholders;
  for (const auto& [name, text] : kPlaceholders) {
    if (is_root || synopses.find(name) != std::string::npos) placeholders.emplace_back(name, text);
  }
  out += help_section("Syntax", placeholders);
  if (const std::string footer = command.get_footer(); !footer.empty()) out += '\n' + footer + '\n';
  return out + (is_root ? "\nRun 'vxs help COMMAND' for details and examples.\n"
                        : "\nRun 'vxs help' for the global options.\n");
}

std::string format_overview(const CLI::App& root) {
  HelpRows groups;
  for (const CLI::App* const command : all_subcommands(root)) {
    if (groups.empty() || groups.back().first != command->get_group()) {
      groups.emplace_back(command->get_group(), command->get_name());
    } else {
      groups.back().second += ", " + command->get_name();
    }
  }
  return fmt::format(
      "{}\n\nUsage: {}\n{}\nRun 'vxs --help' for descriptions and options, or 'vxs help "
      "COMMAND'.\n",
      command_summary(root), command_synopsis(root), help_section("Commands", groups));
}

std::string format_short_usage(const CLI::App& command) {
  return fmt::format("Usage: {}\nRun '{} --help' for more information.\n",
                     command_synopsis(command), qualified_name(command));
}

std::string describe_unknown_command(const CLI::App& parent, const std::string& name) {
  const bool is_root = parent.get_parent() == nullptr;
  const std::string prefix = is_root ? "" : parent.get_name() + ' ';
  std::vector<std::string> names;
  for (const CLI::App* const subcommand : all_subcommands(parent))
    names.push_back(subcommand->get_name());
  const auto order = split(kSuggestionOrder, ' ');
  std::ranges::stable_sort(names, {}, [&](std::string_view candidate) {
    return std::ranges::find(order, candidate) - order.begin();
  });
  for (const auto& [word, equivalent] : kEquivalents) {
    if (is_root && word == name)
      return fmt::format("unknown command '{}'; did you mean {}?", name, equivalent);
  }
  return fmt::format("unknown command '{}{}'{}", prefix, name, did_you_mean(name, names, prefix));
}

std::string describe_parse_error(const CLI::App& root, const CLI::ParseError& error) {
  // An unrecognised argument is reported first, because it is the likely cause of any other error.
  if (auto extra = describe_extra_argument(root)) return *std::move(extra);
  if (error.get_name() != "RequiredError") return reword_parser_message(error);
  const CLI::App& command = selected_command(root);
  if (&command == &root) return "missing command";
  for (const CLI::Option* const option : command.get_options()) {
    if (!option->get_required() || option->count() != 0) continue;
    if (option_synopsis(*option) == "REV") {
      return error_lines(
          invalid(
              "missing argument REV",
              "a shell treats #83 as a comment, so write 83 or '#83'; HEAD is the newest change")
              .value());
    }
    return fmt::format("missing {} {}", option->get_positional() ? "argument" : "option",
                       option_synopsis(*option));
  }
  return error.what();
}

}  // namespace vxs::tools
