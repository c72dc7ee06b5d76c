// Usage: test_supervisor [--backoff-max MS] [--watchdog MS] [--start-timeout MS] -- COMMAND...
//
// Runs vxenstored's supervisor with another program, normally fake_daemon, as its daemon.

#include <chrono>
#include <cstdlib>
#include <string_view>

#include "daemon/logging/log.hh"
#include "daemon/logging/spdlog.hh"
#include "daemon/process/daemonize.hh"
#include "daemon/process/signals.hh"
#include "daemon/supervisor/protocol/role.hh"
#include "daemon/supervisor/supervisor.hh"

int main(int argc, char** argv) {
  using namespace vxs;
  process::normalise_process();
  process::prepare_signals();
  supervisor::Options options;
  options.channel = supervisor::Role::from_environment().channel;
  int next = 1;
  for (; next + 1 < argc && std::string_view(argv[next]) != "--"; next += 2) {
    const std::string_view name = argv[next];
    const std::chrono::milliseconds value(std::atol(argv[next + 1]));
    if (name == "--backoff-max") {
      options.backoff_max = value;
    } else if (name == "--watchdog") {
      options.watchdog = value;
    } else if (name == "--start-timeout") {
      options.start_timeout = value;
    } else {
      return 2;
    }
  }
  if (next + 1 >= argc) return 2;
  options.command.assign(argv + next + 1, argv + argc);
  options.binary = options.command.front();
  options.socket = options.command.back();  // fake_daemon's only argument
  logging::start(logging::Target::kStandardError);
  const auto status = supervisor::run(options);
  if (!status) spdlog::critical("supervisor: {}", status.error().message);
  logging::stop();
  return status.value_or(1);
}
