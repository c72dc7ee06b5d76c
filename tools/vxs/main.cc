// Entry point of vxs, the tool that inspects the state and history of vxenstored. See
// tools/man/vxs.1.
#include <cerrno>
#include <csignal>
#include <cstring>
#include <exception>
#include <iostream>
#include <variant>

#include "tools/vxs/cli/command_line.hh"
#include "tools/vxs/commands/commands.hh"
#include "tools/vxs/context/exit_code.hh"
#include "tools/vxs/output/output.hh"

namespace vxs::tools {
namespace {

template <typename... Commands>
bool is_one_of(const CommandOptions& command) {
  return (std::holds_alternative<Commands>(command) || ...);
}

/// True for read-only commands whose output is finite and may be long.
bool uses_pager(const CommandOptions& command) {
  if (const auto* const log = std::get_if<LogOptions>(&command)) return !log->follow;
  if (const auto* const at = std::get_if<AtOptions>(&command)) return at->list;
  if (const auto* const status = std::get_if<StatusOptions>(&command)) return status->all;
  return is_one_of<ShowOptions, DiffOptions, BlameOptions, ConflictsOptions, QuotaOptions,
                   WhyOptions, PinListOptions, VmsOptions, TopOptions, WatchesOptions,
                   ReportOptions>(command);
}

/// Reports a failed write to standard output, given its errno value, and returns the exit code. A
/// closed pipe is not an error, and a command that returned kExitUnavailable has already reported
/// an error.
int check_output(int error, int exit_code) {
  if (error == 0 || error == EPIPE || exit_code == kExitUnavailable) return exit_code;
  print_error(std::string("cannot write to standard output: ") + std::strerror(error));
  return kExitUnavailable;
}

}  // namespace
}  // namespace vxs::tools

int main(int argc, char** argv) {
  using namespace vxs::tools;
  try {
    int exit_code = kExitOk;
    const auto options = parse_command_line(argc, argv, exit_code);
    if (!options) return check_output(std::cout.flush() ? 0 : errno, exit_code);
    Output out(options->common.colour);
    if (!options->common.no_pager && uses_pager(options->command)) out.start_pager();
    std::signal(SIGPIPE, SIG_IGN);  // Report a closed pipe as a failed write.
    Context context{options->common, out};
    exit_code =
        std::visit([&](const auto& command) { return run(context, command); }, options->command);
    // Omit the usage line for JSON consumers and for errors in the configuration file.
    if (exit_code == kExitUsage && !context.json() && resolve_location(context.common)) {
      std::cerr << options->usage;
    }
    out.flush();
    return check_output(out.error(), exit_code);
  } catch (const std::exception& error) {
    print_error(error.what());
    return kExitUnavailable;
  }
}
