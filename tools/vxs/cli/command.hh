// The description of a vxs command: its help text, its options and the function that it runs.
//
// These are plain values. command_line.cc translates them for CLI11, so that the commands do not
// include CLI11, which takes several seconds to compile.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "store/base/cli11/syntax.hh"
#include "tools/vxs/context/context.hh"

namespace vxs::tools {

struct Command {
  Command(std::string command_name, std::string help)
      : name(std::move(command_name)), description(std::move(help)) {}

  /// Makes `run` the action, and returns the options that it will receive. They live as long as
  /// this command or a copy of it.
  template <typename Options>
  Options& runs(int (*run)(Context&, const Options&)) {
    const auto parsed = std::make_shared<Options>();
    action = [run, parsed](Context& context) { return run(context, *parsed); };
    return *parsed;
  }

  /// Adds an option. The result is valid until the next call.
  Option& add(std::string names, Option::Target target, std::string help) {
    options.push_back({.names = std::move(names), .target = target, .help = std::move(help)});
    return options.back();
  }

  void declare(Needs fixed) {
    needs = [fixed] { return fixed; };
  }

  void use_pager() {
    uses_pager = [] { return true; };
  }

  std::string name, alias;
  /// The first line is the summary in the command list. Later paragraphs appear only in the
  /// command's own help, which wraps them.
  std::string description;
  std::string notes;  ///< Whole lines that the help prints verbatim before the examples.
  std::vector<std::string> examples;
  std::vector<Option> options;
  std::vector<Command> subcommands;

  /// Runs the command and returns the exit code (exit_code.hh).
  std::function<int(Context&)> action;
  /// Determines which sources the command accepts. The result may depend on the parsed options.
  std::function<Needs()> needs = [] { return Needs(); };
  /// Called after parsing. Use a pager only for a read-only command whose output is finite and may
  /// be long. Empty: no pager.
  std::function<bool()> uses_pager;
  bool supports_json = true;
  /// If not null, receives the arguments that vxs does not recognise, for another program.
  std::vector<std::string>* forwarded_arguments = nullptr;
};

/// A section of the command list in `vxs help`.
struct CommandGroup {
  std::string title;
  std::vector<Command (*)()> commands;
};

}  // namespace vxs::tools
