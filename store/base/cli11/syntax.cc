#include "store/base/cli11/syntax.hh"

#include <fmt/format.h>

#include <type_traits>

#include "store/base/cli11/cli11.hh"
#include "store/base/numbers.hh"

namespace vxs::cli11 {
namespace {

CLI::Option* add_parsed_option(CLI::App& app, const Option& option, const Option::Parser& parse) {
  const bool is_flag = option.value_name.empty() && option.names.starts_with('-');
  CLI::Option* const added = is_flag ? app.add_flag(option.names) : app.add_option(option.names);
  added->description(option.help);
  return added->check([parse, name = added->get_name()](const std::string& value) -> std::string {
    const std::string expected = parse(value);
    if (expected.empty()) return {};
    return fmt::format("invalid value '{}' for {}: expected {}", value, name, expected);
  });
}

void add_option(CLI::App& app, const Option& option) {
  CLI::Option* const added = std::visit(
      [&]<typename Target>([[maybe_unused]] const Target& target) {
        if constexpr (std::is_same_v<Target, Option::Ignored>) {
          return app.add_flag(option.names)->description(option.help);
        } else if constexpr (std::is_same_v<Target, bool*>) {
          return app.add_flag(option.names, *target, option.help);
        } else if constexpr (std::is_same_v<Target, Option::Parser>) {
          return add_parsed_option(app, option, target);
        } else {
          return app.add_option(option.names, *target, option.help);
        }
      },
      option.target);
  added->required(option.is_required);
  // A repeatable option takes one value each time, so that operands may follow it.
  if (!added->get_positional()) added->allow_extra_args(false);
  if (option.takes_many) added->expected(1, -1)->allow_extra_args()->delimiter(option.delimiter);
  if (!option.value_name.empty()) added->type_name(option.value_name);
  if (!option.choices.empty()) added->check(CLI::IsMember(option.choices));
  if (option.max_values) added->expected(0, *option.max_values);
  if (option.normalise != nullptr) added->transform(option.normalise);
  if (!option.needed.empty()) added->needs(app.get_option(option.needed));
  for (const std::string& name : option.excluded) added->excludes(app.get_option(name));
}

}  // namespace

void declare(CLI::App& app, const Syntax& syntax) {
  if (!syntax.alias.empty()) app.alias(syntax.alias);
  for (const Option& option : syntax.options) add_option(app, option);
  std::string footer = syntax.notes.empty() ? "Examples:" : syntax.notes + "\nExamples:";
  for (const std::string& example : syntax.examples) footer += "\n  " + example;
  app.footer(footer);
}

Option::Parser text_parser(std::string& target, bool (*is_valid)(std::string_view),
                           std::string_view expected) {
  return [&target, is_valid, expected](const std::string& text) {
    if (!is_valid(text)) return std::string(expected);
    target = text;
    return std::string();
  };
}

Option::Parser duration_parser(std::chrono::milliseconds& target, DurationRange range) {
  return [&target, range](const std::string& text) {
    const auto duration = range.parse(text);
    if (!duration) return range.describe();
    target = *duration;
    return std::string();
  };
}

Option::Parser integer_parser(std::function<void(std::uint64_t)> store, std::uint64_t min,
                              std::uint64_t max) {
  return [store = std::move(store), min, max](const std::string& text) {
    const auto value = parse_integer<std::uint64_t>(text);
    if (!value || *value < min || *value > max)
      return fmt::format("an integer from {} to {}", min, max);
    store(*value);
    return std::string();
  };
}

}  // namespace vxs::cli11
