#include "daemon/app/supervisor_role.hh"

#include <fmt/format.h>

#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <utility>

#include "daemon/logging/log.hh"
#include "daemon/logging/spdlog.hh"
#include "daemon/process/daemonize.hh"
#include "daemon/process/second_start.hh"
#include "daemon/reload/config_loader.hh"
#include "daemon/supervisor/supervisor.hh"
#include "daemon/update/incoming_swap.hh"
#include "daemon/update/inherited_files.hh"
#include "store/base/c_strings.hh"

namespace vxs::daemon {
namespace {

int print_early_exit(const config::EarlyExit& exit) {
  std::fputs(exit.message.c_str(), exit.exit_code == 0 ? stdout : stderr);
  return exit.exit_code;
}

/// Returns 0 if a daemon is already serving the socket, because that daemon continues with its own
/// configuration and a package upgrade must not fail.
int handle_config_error(const ConfigLoader& loader, const config::EarlyExit& exit) {
  const int code = print_early_exit(exit);
  const auto without_files = loader.parse({});
  if (code == 0 || !without_files || without_files->live_update) return code;
  const auto message = process::check_already_served(without_files->socket_path);
  if (!message) return code;
  std::printf("vxenstored: %s\n", message->c_str());
  std::fflush(stdout);
  std::vector<supervisor::KeptDescriptor> unused;
  (void)supervisor::ServiceManager::from_environment(unused).notify_sync("READY=1");
  return 0;
}

void start_logging(const config::Config& config) {
  logging::start(process::is_daemon_mode() ? logging::Target::kSyslog
                                           : logging::Target::kStandardError);
  set_log_level(config.log_level);
}

/// Gives the host back to the stock daemon. Returns only if that is impossible.
void refuse_takeover(const swap::Predecessor& predecessor, const std::string& reason,
                     const config::Config& config) {
  logging::start(logging::Target::kSyslog);
  spdlog::error("live update: {}; {}", reason, predecessor.resume(reason, config).text());
  logging::stop();
}

/// C xenstored does not probe its successor, and always serves Xen.
Result<void> check_keeps_clients(const config::Config& config) {
  if (config.xen == config::XenMode::kOff)
    return rejected("cannot take over guest connections: 'xen' is off");
  return swap::check_socket_path(config.socket_path, "C xenstored");
}

/// Returns `failure_code` if the supervisor itself cannot start.
int supervise(supervisor::Options options, const config::Config& config, int failure_code) {
  // A supervisor that has re-executed itself is already in the background.
  auto startup = config.daemonize && options.channel < 0 ? process::Startup::in_background()
                                                         : process::Startup::in_foreground();
  if (!startup) return print_early_exit({"vxenstored: " + startup.error().text() + '\n', 1});
  start_logging(config);
  options.on_ready = [&startup] { startup->succeed(); };
  const auto status = supervisor::run(options);
  if (!status) {
    startup->fail(status.error().text());
  } else if (startup->background()) {
    startup->fail(fmt::format("the daemon exited with status {} during start-up", *status));
  }
  return status.value_or(failure_code);
}

}  // namespace

int run_supervisor(std::vector<std::string> arguments, supervisor::Role role) {
  const bool is_reexec = role.kind == supervisor::Role::Kind::kReexecutedSupervisor;
  auto predecessor = is_reexec ? std::nullopt : swap::Predecessor::detect(arguments);
  const auto oxenstored = swap::parse_oxenstored_invocation(static_cast<int>(arguments.size()),
                                                            c_strings(arguments).data());
  if (oxenstored) arguments = oxenstored->daemon_args;
  const auto argc = static_cast<int>(arguments.size());
  std::vector<char*> argv = c_strings(arguments);
  if (const auto result = config::check_config(argc, argv.data(), config::process_environment())) {
    if (predecessor) refuse_takeover(*predecessor, "the options request only a check", {});
    return print_early_exit(*result);
  }
  const ConfigLoader loader(argc, argv.data());
  // The daemon resolves relative paths after this process has changed its directory.
  ::setenv(config::kWorkingDirectoryVariable, loader.working_directory().c_str(), 1);

  const bool has_clients = is_reexec || std::getenv("LISTEN_FDS") != nullptr;
  auto config = loader.read();
  if (!config) {
    if (oxenstored && oxenstored->probe_only)
      return reply_to_oxenstored_probe(rejected(config.error().reason()));
    // Invalid files must not disconnect the clients of a predecessor, whose configuration is among
    // its descriptors. Under our unit, those may also arrive in a transfer.
    auto without_files = loader.parse({});
    if (predecessor) {
      refuse_takeover(*predecessor, config.error().reason(),
                      without_files.value_or(config::Config()));
    }
    const bool may_inherit = has_clients || std::getenv(supervisor::kManagedVariable) != nullptr;
    if (!is_reexec && !(may_inherit && without_files)) {
      const int code = handle_config_error(loader, config.error());
      if (code == 0 || !loader.salvage(config.error().reason())) return code;
    }
    config = std::move(without_files).value_or(config::Config());
  }
  if (oxenstored && oxenstored->probe_only)
    return reply_to_oxenstored_probe(swap::check_takeover(*config));
  if (predecessor && !oxenstored) {
    if (const auto usable = check_keeps_clients(*config); !usable)
      refuse_takeover(*predecessor, usable.error().text(), *config);
  }

  // Each daemon reads the files again, and would find a pipe empty.
  if (std::error_code ignored;
      !is_reexec && std::filesystem::is_fifo(config->config_file, ignored)) {
    const std::string reason = "cannot use " + config->config_file + ": it is a pipe";
    if (predecessor) refuse_takeover(*predecessor, reason, *config);
    return print_early_exit({"vxenstored: " + reason + '\n', 1});
  }

  supervisor::Options options;
  options.command = arguments;
  options.channel = role.channel;
  options.socket = config->socket_path;
  options.backoff_max = config->backoff_max;
  options.watchdog = config->watchdog;
  options.start_timeout = config->start_timeout;
  if (is_reexec || !config->live_update) {
    return supervise(std::move(options), *config, has_clients ? supervisor::kRestartExitCode : 1);
  }
  if (config->daemonize) process::set_daemon_mode();  // The stock daemon has already detached.
  start_logging(*config);
  return take_over(std::move(options), *config, oxenstored ? &*oxenstored : nullptr, predecessor);
}

}  // namespace vxs::daemon
