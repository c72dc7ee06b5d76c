// The syntax of a command: its name, help text and options.
//
// These are plain values, so that the commands do not include CLI11, which takes several seconds to
// compile.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "store/base/duration.hh"

// NOLINTNEXTLINE(readability-identifier-naming): CLI11's name.
namespace CLI {
class App;
}  // namespace CLI

namespace vxs::cli11 {

/// A flag, an option with a value, or a positional argument.
struct Option {
  /// The target of a flag that is accepted but has no effect.
  struct Ignored {};
  /// A target that converts and stores each value. It returns "" on success, and otherwise the
  /// expected form. Without takes(), the option is a flag, whose value is "true" or "false".
  using Parser = std::function<std::string(const std::string&)>;
  /// The variable that receives the value, exactly as the user typed it. A bool makes the option a
  /// flag. Only a positional argument may be empty, so an empty string means "not given".
  using Target = std::variant<Ignored, bool*, unsigned*, std::uint64_t*, std::string*,
                              std::optional<std::uint64_t>*, std::optional<std::string>*,
                              std::vector<std::string>*, Parser>;
  using Normaliser = std::string (*)(std::string);

  /// Names the value in the help, such as "REV". A "COUNT" must not be negative.
  Option& takes(std::string name) {
    value_name = std::move(name);
    return *this;
  }
  Option& required() {
    is_required = true;
    return *this;
  }
  Option& one_of(std::vector<std::string> values) {
    choices = std::move(values);
    return *this;
  }
  /// Limits the number of values that a vector receives.
  Option& at_most(int count) {
    max_values = count;
    return *this;
  }
  /// Passes all following operands to a Parser, and splits each at `separator` unless that is 0.
  Option& many(char separator = 0) {
    takes_many = true;
    delimiter = separator;
    return *this;
  }
  Option& normalised_by(Normaliser function) {
    normalise = function;
    return *this;
  }
  /// `name` is an option that was added to the same command earlier.
  Option& needs(std::string name) {
    needed = std::move(name);
    return *this;
  }
  /// `name` is an option that was added to the same command earlier.
  Option& excludes(std::string name) {
    excluded.push_back(std::move(name));
    return *this;
  }

  std::string names;  ///< "-n,--limit", or "PATH" for a positional argument
  Target target;
  std::string help;
  std::string value_name{};
  bool is_required = false;
  std::vector<std::string> choices{};
  std::optional<int> max_values{};
  bool takes_many = false;
  char delimiter = 0;
  Normaliser normalise = nullptr;
  std::string needed{};
  std::vector<std::string> excluded{};
};

struct Syntax {
  Syntax(std::string command_name, std::string help)
      : name(std::move(command_name)), description(std::move(help)) {}

  /// Adds an option. The result is valid until the next call.
  Option& add(std::string names, Option::Target target, std::string help) {
    options.push_back(
        {.names = std::move(names), .target = std::move(target), .help = std::move(help)});
    return options.back();
  }

  std::string name, alias;
  /// The first line is the summary in the command list. Later paragraphs appear only in the
  /// command's own help, which wraps them.
  std::string description;
  std::string notes;  ///< Whole lines that the help prints verbatim before the examples.
  std::vector<std::string> examples;
  std::vector<Option> options;
};

/// Gives `app` the alias, options, notes and examples of `syntax`.
void declare(CLI::App& app, const Syntax& syntax);

/// Returns a parser for the texts that satisfy `is_valid`. `expected` must outlive it.
[[nodiscard]] Option::Parser text_parser(std::string& target, bool (*is_valid)(std::string_view),
                                         std::string_view expected);
[[nodiscard]] Option::Parser duration_parser(std::chrono::milliseconds& target,
                                             DurationRange range);
/// Returns a parser that passes a decimal integer from `min` to `max` to `store`.
[[nodiscard]] Option::Parser integer_parser(std::function<void(std::uint64_t)> store,
                                            std::uint64_t min, std::uint64_t max);

}  // namespace vxs::cli11
