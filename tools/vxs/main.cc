// Entry point of vxs, the tool that inspects the state and history of vxenstored. See
// tools/man/vxs.1.
#include <csignal>
#include <exception>
#include <iostream>
#include <variant>

#include "tools/vxs/commands.hh"
#include "tools/vxs/exit_code.hh"
#include "tools/vxs/options.hh"
#include "tools/vxs/output.hh"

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

}  // namespace
}  // namespace vxs::tools

int main(int argc, char** argv) {
  using namespace vxs::tools;
  try {
    int exit_code = kExitOk;
    const auto options = parse_command_line(argc, argv, exit_code);
    if (!options) return exit_code;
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
    return exit_code;
  } catch (const std::exception& error) {
    print_error(error.what());
    return kExitUnreadable;
  }
}
