// Entry point of vxenstored-supervise, the standalone supervisor.
#include <spdlog/spdlog.h>

#include <cstdio>
#include <cstdlib>
#include <exception>

#include "daemon/host/logging/log.hh"
#include "daemon/host/process/daemonize.hh"
#include "daemon/host/process/signals.hh"
#include "daemon/supervisor/options.hh"

int main(int argc, char** argv) {
  using namespace vxs;
  process::normalise_process();
  process::prepare_signals();
  const auto command_line = supervisor::parse_command_line(argc, argv);
  if (!command_line) {
    std::fputs(command_line.error().message.c_str(),
               command_line.error().exit_code == 0 ? stdout : stderr);
    return command_line.error().exit_code;
  }
  logging::start(command_line->syslog ? logging::Target::kSyslog : logging::Target::kStandardError);
  const bool may_have_clients =
      std::getenv("LISTEN_FDS") != nullptr || std::getenv(supervisor::kAdoptVariable) != nullptr;
  int code = may_have_clients ? supervisor::kRestartExitCode : 1;
  try {
    const auto result = supervisor::run(command_line->options);
    if (result) {
      code = *result;
    } else {
      spdlog::critical("supervisor: {}", result.error().message);
    }
  } catch (const std::exception& error) {
    spdlog::critical("supervisor: fatal error: {}", error.what());
    code = supervisor::kRestartExitCode;
  }
  logging::stop();
  return code;
}
