// Entry point of vxenstored, which is both the supervisor and the daemon.

#include <exception>

#include "daemon/app/daemon_role.hh"
#include "daemon/app/supervisor_role.hh"
#include "daemon/logging/log.hh"
#include "daemon/logging/spdlog.hh"
#include "daemon/process/daemonize.hh"
#include "daemon/process/heap.hh"
#include "daemon/process/signals.hh"
#include "daemon/supervisor/protocol/role.hh"
#include "daemon/supervisor/supervisor.hh"

int main(int argc, char** argv) {
  using namespace vxs;
  process::normalise_process();
  const auto role = supervisor::Role::from_environment();
  process::prepare_signals(role.kind == supervisor::Role::Kind::kReexecutedSupervisor);
  process::limit_heaps();
  (void)process::raise_descriptor_limit();
  const bool is_daemon = role.kind == supervisor::Role::Kind::kDaemon;
  int code = is_daemon ? 1 : supervisor::kRestartExitCode;
  try {
    code = is_daemon ? daemon::run_daemon(argc, argv, role.channel)
                     : daemon::run_supervisor({argv, argv + argc}, role);
  } catch (const std::exception& error) {
    spdlog::critical("fatal error: {}", error.what());
  }
  logging::stop();
  return code;
}
