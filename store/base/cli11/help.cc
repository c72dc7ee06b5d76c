#include "store/base/cli11/help.hh"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <optional>
#include <string_view>
#include <utility>

#include "store/base/cli11/cli11.hh"
#include "store/base/cli11/suggestion.hh"
#include "store/base/error_text.hh"
#include "store/base/text.hh"

namespace vxs::cli11 {
namespace {

constexpr std::size_t kHelpColumns = 80;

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
std::string qualified_name(const CLI::App& command, const HelpStyle& style) {
  const CLI::App* const parent = command.get_parent();
  const std::string name = parent == nullptr
                               ? command.get_name()
                               : qualified_name(*parent, style) + ' ' + command.get_name();
  return name == style.typed_name.first ? std::string(style.typed_name.second) : name;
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

HelpRows::value_type option_row(const CLI::Option& option) {
  const std::string synopsis = option_synopsis(option);
  const bool has_both_names = !option.get_snames().empty() && !option.get_lnames().empty();
  const std::string prefix = has_both_names               ? '-' + option.get_snames()[0] + ", "
                             : synopsis.starts_with("--") ? "    "
                                                          : "";
  return {prefix + synopsis, option.get_description()};
}

/// Returns the options that `command` inherits from its ancestors.
HelpRows inherited_options(const CLI::App& command) {
  HelpRows rows;
  for (const CLI::App* app = command.get_parent(); app != nullptr; app = app->get_parent()) {
    for (const CLI::Option* const option : visible_options(*app)) {
      if (option != app->get_help_ptr()) rows.push_back(option_row(*option));
    }
  }
  return rows;
}

std::string command_synopsis(const CLI::App& command, const HelpStyle& style) {
  const std::string name = qualified_name(command, style);
  if (command.get_parent() == nullptr) return name + " [OPTIONS] COMMAND [ARGS...]";
  if (command.get_prefix_command()) return name + " [OPTIONS] [COMMAND [ARGS...]]";
  std::string forms;
  for (const CLI::App* const subcommand : all_subcommands(command)) {
    forms += (forms.empty() ? "" : "\n       ") + command_synopsis(*subcommand, style);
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
  std::string synopsis = name + " [OPTIONS]" + options + arguments;
  constexpr std::size_t kLabelColumns = std::string_view("Usage: ").size();
  if (kLabelColumns + synopsis.size() <= kHelpColumns) return synopsis;
  return std::string(trim(wrap_help_text(synopsis, kLabelColumns + 4)));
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
    const bool is_ungrouped = group == command.get_group();  // CLI11's default is inherited.
    if (ends_group)
      out += help_section(is_ungrouped ? "Commands" : group, std::exchange(rows, {}), width);
  }
  return out;
}

std::string describe_unknown_option(const CLI::App& command, const std::string& argument,
                                    const HelpStyle& style) {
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
  const bool may_be_typo = name.starts_with("--") && name != style.foreign_option;
  return fmt::format("unknown option '{}'{}", name,
                     may_be_typo ? did_you_mean(name.substr(2), names, "--") : "");
}

/// Describes the first argument that no command or option accepted.
std::optional<std::string> describe_extra_argument(const CLI::App& root, const HelpStyle& style) {
  const CLI::App& command = selected_command(root);
  for (const std::string& extra : root.remaining()) {
    if (extra == "--") continue;
    if (extra.size() > 1 && extra.starts_with('-'))
      return describe_unknown_option(command, extra, style);
    if (!all_subcommands(command).empty()) return describe_unknown_command(command, extra, style);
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

std::string format_help(const CLI::App& command, const HelpStyle& style) {
  const bool is_root = command.get_parent() == nullptr;
  std::string out;
  const std::string description = command.get_description();
  for (const std::string_view line : split_lines(description)) out += wrap_help_text(line, 0);
  out += "\nUsage: " + command_synopsis(command, style) + '\n';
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
    options.push_back(option_row(*option));
  }
  // CLI11 lists --help first.
  if (!options.empty()) std::ranges::rotate(options, options.begin() + 1);
  out += help_section("Arguments", arguments);
  out += help_section(is_root ? "Global options" : "Options", options);
  if (style.repeats_global_options)
    out += help_section("Global options", inherited_options(command));

  HelpRows placeholders;
  for (const auto& [name, text, hint] : style.placeholders) {
    if (is_root || synopses.find(name) != std::string::npos) placeholders.emplace_back(name, text);
  }
  out += help_section("Syntax", placeholders);
  if (const std::string footer = command.get_footer(); !footer.empty()) out += '\n' + footer + '\n';
  const std::string program(split(qualified_name(command, style), ' ').front());
  if (is_root) return out + "\nRun '" + program + " help COMMAND' for details and examples.\n";
  if (style.repeats_global_options) return out;
  return out + "\nRun '" + program + " help' for the global options.\n";
}

std::string format_overview(const CLI::App& root, const HelpStyle& style) {
  HelpRows groups;
  for (const CLI::App* const command : all_subcommands(root)) {
    if (groups.empty() || groups.back().first != command->get_group()) {
      groups.emplace_back(command->get_group(), command->get_name());
    } else {
      groups.back().second += ", " + command->get_name();
    }
  }
  return fmt::format(
      "{1}\n\nUsage: {2}\n{3}\nRun '{0} --help' for descriptions and options, or '{0} help "
      "COMMAND'.\n",
      root.get_name(), command_summary(root), command_synopsis(root, style),
      help_section("Commands", groups));
}

std::string format_short_usage(const CLI::App& command, const HelpStyle& style) {
  return fmt::format("Usage: {}\nRun '{} --help' for more information.\n",
                     command_synopsis(command, style), qualified_name(command, style));
}

std::string describe_unknown_command(const CLI::App& parent, const std::string& name,
                                     const HelpStyle& style) {
  const bool is_root = parent.get_parent() == nullptr;
  const std::string prefix = is_root ? "" : parent.get_name() + ' ';
  std::vector<std::string> names;
  for (const CLI::App* const subcommand : all_subcommands(parent))
    names.push_back(subcommand->get_name());
  const auto order = split(style.suggestion_order, ' ');
  std::ranges::stable_sort(names, {}, [&](std::string_view candidate) {
    return std::ranges::find(order, candidate) - order.begin();
  });
  for (const auto& [word, equivalent] : style.equivalents) {
    if (is_root && word == name)
      return fmt::format("unknown command '{}'; did you mean {}?", name, equivalent);
  }
  return fmt::format("unknown command '{}{}'{}", prefix, name, did_you_mean(name, names, prefix));
}

std::string describe_parse_error(const CLI::App& root, const CLI::ParseError& error,
                                 const HelpStyle& style) {
  // An unrecognised argument is reported first, because it is the likely cause of any other error.
  if (auto extra = describe_extra_argument(root, style)) return *std::move(extra);
  if (error.get_name() != "RequiredError") return reword_parser_message(error);
  const CLI::App& command = selected_command(root);
  if (command.get_require_subcommand_min() != 0) return "missing command";
  for (const CLI::Option* const option : command.get_options()) {
    if (!option->get_required() || option->count() != 0) continue;
    const std::string synopsis = option_synopsis(*option);
    const auto placeholder =
        std::ranges::find(style.placeholders, std::string_view(synopsis), &Placeholder::name);
    return error_lines(
        {.message = fmt::format("missing {} {}", option->get_positional() ? "argument" : "option",
                                synopsis),
         .hint = std::string(placeholder == style.placeholders.end() ? "" : placeholder->hint)});
  }
  return error.what();
}

}  // namespace vxs::cli11
