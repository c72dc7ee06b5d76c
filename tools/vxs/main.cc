// vxs: read the history and the state of vxenstored. See tools/man/vxs.1.
#include <csignal>
#include <exception>
#include <variant>

#include "tools/vxs/commands.hh"
#include "tools/vxs/exit_code.hh"
#include "tools/vxs/options.hh"
#include "tools/vxs/output.hh"

int main(int argc, char** argv) {
  using namespace vxs::tools;
  try {
    int exit_code = kExitOk;
    const auto options = parse_command_line(argc, argv, exit_code);
    if (!options) return exit_code;
    std::signal(SIGPIPE, SIG_IGN);  // a reader that is gone shows as a failed write
    Output out(options->common.colour);
    Context context{options->common, out};
    return std::visit([&](const auto& command) { return run(context, command); }, options->command);
  } catch (const std::exception& error) {
    print_error(error.what());
    return kExitUnreadable;
  }
}
