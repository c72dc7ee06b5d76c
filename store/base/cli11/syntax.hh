// The syntax of a command: its name, help text and options.
//
// These are plain values, so that the commands do not include CLI11, which takes several seconds to
// compile.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "store/base/cli11/cli11.hh"

namespace vxs::tools {

/// A flag, an option with a value, or a positional argument.
struct Option {
  /// The target of a flag that is accepted but has no effect.
  struct Ignored {};
  /// The variable that receives the value, exactly as the user typed it. A bool makes the option a
  /// flag. Only a positional argument may be empty, so an empty string means "not given".
  using Target = std::variant<Ignored, bool*, unsigned*, std::uint64_t*, std::string*,
                              std::optional<std::uint64_t>*, std::optional<std::string>*,
                              std::vector<std::string>*>;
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
  Normaliser normalise = nullptr;
  std::string needed{};
  std::vector<std::string> excluded{};
};

void add_option(CLI::App& app, const Option& option);

}  // namespace vxs::tools
