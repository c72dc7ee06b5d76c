// `vxs pool`: executes `vxenstored-replicate pool`, so that vxs itself does not depend on gRPC.
// The commands of vxs-pool-setup(8) execute pool-setup instead.
#include <fmt/format.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <chrono>
#include <cstdlib>
#include <filesystem>
#include <iostream>
#include <string>
#include <vector>

#include "daemon/client/pool_commands.hh"
#include "store/base/duration.hh"
#include "store/base/numbers.hh"
#include "store/base/text.hh"
#include "tools/vxs/cli/command_line.hh"
#include "tools/vxs/commands/commands.hh"
#include "tools/vxs/context/exit_code.hh"
#include "tools/vxs/context/replicator_program.hh"

namespace vxs::tools {
namespace {

struct PoolOptions {
  std::vector<std::string> arguments;  ///< passed to `vxenstored-replicate pool`
};

Needs pool_needs(const std::vector<std::string>& arguments) {
  if (arguments.empty()) return {.subject = Subject::kPool, .modifies = false};
  if (arguments[0] == "help" ||
      (arguments.size() == 2 && (arguments[1] == "--help" || arguments[1] == "-h")))
    return kReadsOperands;
  const client::PoolCommand* const command = client::find_pool_command(arguments[0]);
  // Any command may follow an option of the replicator.
  const bool modifies = command == nullptr ? arguments[0].starts_with('-')
                                           : command->kind != client::PoolCommand::Kind::kQuery;
  return {.subject = Subject::kPool, .modifies = modifies};
}

std::string list_pool_commands() {
  std::string text;
  for (const client::PoolCommand& command : client::kPoolCommands) {
    if (!command.heading.empty())
      text += fmt::format("{}{}:\n", text.empty() ? "" : "\n", command.heading);
    text += fmt::format("  {:<20} {}\n", fmt::format("{} {}", command.name, command.operands),
                        command.summary);
  }
  return text;
}

/// Rewrites each value of --timeout as the whole seconds that pool-setup expects, so that durations
/// have only one parser. A number without a unit already counts seconds.
Result<void> convert_timeouts(std::vector<std::string>& words) {
  constexpr DurationRange kRange{.min = std::chrono::milliseconds(1)};
  for (std::size_t i = 0; i < words.size() && words[i] != "--"; ++i) {
    std::string_view text = words[i];
    const bool is_joined = consume_prefix(text, "--timeout=");
    if (!is_joined) {
      if (text != "--timeout" || ++i == words.size()) continue;
      text = words[i];
    }
    const auto timeout =
        kRange.parse(std::string(text) + (parse_integer<std::uint64_t>(text) ? "s" : ""));
    if (!timeout) {
      return invalid(
          fmt::format("invalid value '{}' for --timeout: expected {}", text, kRange.describe()));
    }
    words[i] = fmt::format("{}{}", is_joined ? "--timeout=" : "",
                           std::chrono::ceil<std::chrono::seconds>(*timeout).count());
  }
  return {};
}

int print_pool_help() {
  constexpr std::array kArguments{"vxs", "pool", "--help"};
  int exit_code = kExitOk;
  (void)parse_command_line(all_commands(), kArguments.size(), kArguments.data(), exit_code);
  return exit_code;
}

std::string pool_setup_program() {
  std::error_code ignored;
  const auto prefix =
      std::filesystem::read_symlink("/proc/self/exe", ignored).parent_path().parent_path();
  const auto built = prefix / "replication/pool-setup";
  return std::filesystem::exists(built, ignored) ? built : prefix / "lib/vxenstored/pool-setup";
}

int run(Context& context, const PoolOptions& options) {
  std::vector<std::string> words = options.arguments;
  if (words.size() == 2 && words[0] == "help") words = {words[1], "--help"};
  if (words.size() == 1 && words[0] == "help") return print_pool_help();
  if (!words.empty() && words[0] != "help" && !words[0].starts_with('-') &&
      client::find_pool_command(words[0]) == nullptr) {
    return report(context, invalid(client::describe_unknown_pool_command(words[0])));
  }
  std::vector<std::string> args = prepare_pool_command(context.common);
  if (!words.empty() && client::is_pool_setup(words[0])) {
    if (const auto converted = convert_timeouts(words); !converted)
      return report(context, converted.error());
    // pool-setup rejects --config and --json, rather than doing something unexpected.
    const auto selection = source_arguments(context.common, Subject::kPool);
    words.insert(words.end(), selection.begin(), selection.end());
    args = {pool_setup_program()};
  }
  if (context.json()) args.emplace_back("--json");
  args.insert(args.end(), words.begin(), words.end());
  std::vector<char*> argv;
  argv.reserve(args.size() + 1);
  for (std::string& arg : args) argv.push_back(arg.data());
  argv.push_back(nullptr);
  execvp(argv[0], argv.data());
  Error error = os_error("cannot execute", args[0], errno).value();
  error.hint = std::string("vxs pool needs ") + kReplicatorProgram +
               ", which is packaged separately because it depends on gRPC";
  print_error(error);
  return kExitUnavailable;
}

}  // namespace

Command pool_command() {
  Command command("pool",
                  "Inspect and manage a pool of hosts\n\n"
                  "The default command is status. Run 'vxs pool COMMAND --help' for the options.");
  PoolOptions& options = command.runs<PoolOptions>(run);
  command.forwarded_arguments = &options.arguments;
  command.notes = list_pool_commands();
  command.needs = [&options] { return pool_needs(options.arguments); };
  command.examples = {"vxs pool", "vxs pool vms 'web*'", "vxs pool locks"};
  return command;
}

}  // namespace vxs::tools
