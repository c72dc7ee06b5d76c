// Entry point of vxenstored-supervise, the standalone supervisor.
#include <spdlog/spdlog.h>
#include <sys/prctl.h>

#include <cstdio>
#include <exception>

#include "daemon/host/logging/log.hh"
#include "daemon/host/process/daemonize.hh"
#include "daemon/host/process/signals.hh"
#include "daemon/supervisor/options.hh"

int main(int argc, char** argv) {
  using namespace vxs;
  process::normalise_process();
  process::prepare_signals();
  // When the daemon starts a replacement supervisor through /proc/self/fd, the process name would
  // otherwise be the descriptor number.
  (void)::prctl(PR_SET_NAME, "vxenstored-supervise");
  const auto command_line = supervisor::parse_command_line(argc, argv);
  if (!command_line) {
    std::fputs(command_line.error().message.c_str(),
               command_line.error().exit_code == 0 ? stdout : stderr);
    return command_line.error().exit_code;
  }
  logging::start(command_line->syslog ? logging::Target::kSyslog : logging::Target::kStandardError);
  int code = 1;
  try {
    const auto result = supervisor::run(command_line->options);
    if (result) {
      code = *result;
    } else {
      spdlog::critical("supervisor: {}", result.error().message);
    }
  } catch (const std::exception& error) {
    spdlog::critical("supervisor: fatal error: {}", error.what());
  }
  logging::stop();
  return code;
}
