// The description of a vxs command: its syntax and the function that it runs.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "store/base/cli11/syntax.hh"
#include "tools/vxs/context/context.hh"

namespace vxs::tools {

using cli11::Option;

struct Command : cli11::Syntax {
  using Syntax::Syntax;

  /// Makes `run` the action, and returns the options that it will receive. They live as long as
  /// this command or a copy of it.
  template <typename Options>
  Options& runs(int (*run)(Context&, const Options&)) {
    const auto parsed = std::make_shared<Options>();
    action = [run, parsed](Context& context) { return run(context, *parsed); };
    return *parsed;
  }

  void declare(Needs fixed) {
    needs = [fixed] { return fixed; };
  }

  void use_pager() {
    uses_pager = [] { return true; };
  }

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
