// The description of a vxs command: its syntax and the function that it runs.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "store/base/cli11/syntax.hh"
#include "tools/vxs/context/context.hh"
#include "tools/vxs/context/exit_code.hh"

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

/// Runs the action, and returns the exit status that the limits of its answer allow.
[[nodiscard]] inline int run_command(const Command& command, Context& context) {
  // Every answer from a copy states its age, including "nothing matched".
  const auto& copy = context.source.copy();
  if (copy && !context.json()) copy->print_note();
  const int exit_code = command.action(context);
  // The web UI shows this above each view. After a failure, it would become part of the error.
  const std::string note = context.source.conversion_note();
  if (context.source.is_subquery() && !note.empty() && exit_code == kExitOk)
    context.limits.add({Limit::Kind::kSource, note});
  if (copy && context.json()) {
    context.limits.add_object(copy->json_note());
    if (exit_code != kExitOk && !context.out.has_output()) copy->print_note();
  }
  return context.limits.finish(exit_code);
}

/// A section of the command list in `vxs help`.
struct CommandGroup {
  std::string title;
  std::vector<Command (*)()> commands;
};

}  // namespace vxs::tools
