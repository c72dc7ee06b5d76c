#include "daemon/supervisor/options.hh"

#include <CLI/CLI.hpp>

#include "store/base/version.hh"

namespace vxs::supervisor {

Result<CommandLine, UsageExit> parse_command_line(int argc, char** argv) {
  constexpr std::uint64_t kMaxMilliseconds = 24ULL * 3600 * 1000;
  CommandLine result;
  Options& options = result.options;
  CLI::App app("Run vxenstored and restart it after a crash without disconnecting clients",
               "vxenstored-supervise");
  app.footer(
      "vxenstored-supervise [OPTIONS] [--] COMMAND ARGS...\nCOMMAND must stay in the foreground, "
      "for example: vxenstored --no-fork");
  app.set_help_flag("-H,--help", "Print this help and exit");
  app.set_version_flag("-V,--version",
                       "vxenstored-supervise " + std::string(vxs::version()) + "\n");
  const auto add_duration = [&](const char* names, const char* help, auto& duration) {
    app.add_option_function<std::uint64_t>(
           names, [&duration](std::uint64_t value) { duration = std::chrono::milliseconds(value); },
           help)
        ->type_name("MS")
        ->check(CLI::Range(std::uint64_t{0}, kMaxMilliseconds));
  };
  add_duration("-b,--backoff-max",
               "Limit the delay before a restart to MS milliseconds (default: 5000)",
               options.backoff_max);
  add_duration("-w,--watchdog",
               "Kill the daemon if it is unresponsive for MS milliseconds (default: systemd's "
               "WatchdogSec=, or 30000; 0 disables the watchdog)",
               options.watchdog);
  add_duration(
      "-t,--start-timeout",
      "Kill a restarted daemon that is not ready within MS milliseconds (default: 300000; 0 "
      "disables the timeout)",
      options.start_timeout);
  app.add_option("--transfer-from", options.transfer_from,
                 "If vxenstored is already serving SOCKET, take over its clients and arguments")
      ->type_name("SOCKET");
  app.add_flag("-s,--syslog", result.syslog, "Log to syslog instead of standard error");
  app.prefix_command();
  try {
    app.parse(argc, argv);
    options.command = app.remaining();
    if (!options.command.empty() && options.command.front() == "--") {
      options.command.erase(options.command.begin());
    } else if (!options.command.empty() && options.command.front().starts_with('-')) {
      throw CLI::ExtrasError({options.command.front()});
    }
    if (options.command.empty()) throw CLI::RequiredError("COMMAND");
  } catch (const CLI::CallForHelp&) {
    return tl::unexpected(UsageExit{0, app.help()});
  } catch (const CLI::CallForVersion& version) {
    return tl::unexpected(UsageExit{0, version.what()});
  } catch (const CLI::ParseError& error) {
    return tl::unexpected(
        UsageExit{2, "vxenstored-supervise: " + std::string(error.what()) + "; try --help\n"});
  }
  return result;
}

}  // namespace vxs::supervisor
