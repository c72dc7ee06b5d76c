// vxenstored's start-up code without a store. It starts as the daemon does, then accepts and closes
// connections until it receives SIGTERM. Tests control it through environment variables:
//
// - TINY_FAIL=<text>: fail during start-up with this message.
// - TINY_SIGNAL=<signal>: raise this signal during start-up.
// - TINY_SLOW=<ms>: delay readiness by this many milliseconds.
// - TINY_LINGER=1: allocate 200 MB, so that the process takes a while to exit.
// - TINY_REPORT=<file>: write out process state that tests cannot observe from outside.
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <string>
#include <thread>

#include "daemon/config/options.hh"
#include "daemon/logging/log.hh"
#include "daemon/logging/spdlog.hh"
#include "daemon/process/daemonize.hh"
#include "daemon/process/instance.hh"
#include "daemon/process/signals.hh"
#include "daemon/supervisor/service_manager.hh"

namespace {

using namespace vxs;

void inject_faults(process::Startup& startup) {
  if (const char* milliseconds = std::getenv("TINY_SLOW")) {
    // Delay: simulates a slow start.
    std::this_thread::sleep_for(std::chrono::milliseconds(std::atoi(milliseconds)));
  }
  if (const char* number = std::getenv("TINY_SIGNAL")) {
    ::signal(std::atoi(number), SIG_DFL);
    ::raise(std::atoi(number));
  }
  if (const char* text = std::getenv("TINY_FAIL")) {
    startup.fail(text);
    std::exit(EXIT_FAILURE);
  }
}

void write_report() {
  const char* file = std::getenv("TINY_REPORT");
  if (!file) return;
  const mode_t mask = ::umask(0077);
  std::error_code ignored;
  std::ofstream out(file);
  out << "pid=" << ::getpid() << "\nsid=" << ::getsid(0) << "\nppid=" << ::getppid()
      << "\ncwd=" << std::filesystem::current_path().string() << "\numask=" << mask
      << "\nnotify=" << (std::getenv("NOTIFY_SOCKET") ? "set" : "unset");
  for (const char* fd : {"0", "1", "2"}) {
    out << "\nfd" << fd << "="
        << std::filesystem::read_symlink(std::string("/proc/self/fd/") + fd, ignored).string();
  }
  out << "\nend=1\n";
}

/// Blocks SIGTERM and returns a signalfd for it. Call this before announcing readiness, because
/// SIGTERM may follow immediately.
Descriptor open_sigterm_fd() {
  sigset_t stop;
  ::sigemptyset(&stop);
  ::sigaddset(&stop, SIGTERM);
  ::sigprocmask(SIG_BLOCK, &stop, nullptr);
  return Descriptor(::signalfd(-1, &stop, SFD_CLOEXEC));
}

int serve(const process::Instance& instance, const Descriptor& sigterm_fd) {
  pollfd fds[2] = {{sigterm_fd.get(), POLLIN, 0}, {instance.listen_fd(), POLLIN, 0}};
  while (::poll(fds, 2, -1) >= 0 && (fds[0].revents & POLLIN) == 0) {
    const Descriptor client(::accept(instance.listen_fd(), nullptr, nullptr));
  }
  return EXIT_SUCCESS;
}

}  // namespace

int main(int argc, char** argv) {
  process::prepare_signals();
  process::normalise_process();
  const auto config = config::parse_config(argc, argv, config::process_environment());
  if (!config) {
    std::fputs(config.error().message.c_str(), config.error().exit_code == 0 ? stdout : stderr);
    return config.error().exit_code;
  }
  std::vector<supervisor::KeptDescriptor> unused;
  auto manager = supervisor::ServiceManager::from_environment(unused);
  auto started = config->daemonize ? process::Startup::in_background()
                                   : Result<process::Startup>(process::Startup::in_foreground());
  if (!started) {
    std::fputs(started.error().message.c_str(), stderr);
    return EXIT_FAILURE;
  }
  process::Startup startup = *std::move(started);
  logging::start(startup.background() ? logging::Target::kSyslog : logging::Target::kStandardError);
  auto instance = process::Instance::acquire(*config);
  if (!instance) {
    startup.fail(instance.error().message);
    return EXIT_FAILURE;
  }
  inject_faults(startup);
  const Descriptor sigterm_fd = open_sigterm_fd();
  if (auto published = instance->publish_pid(::getpid()); !published) {
    startup.fail(published.error().message);
    return EXIT_FAILURE;
  }
  if (!manager.notify_sync("READY=1")) spdlog::warn("cannot notify the service manager");
  spdlog::info("ready");
  startup.succeed();
  write_report();
  if (std::getenv("TINY_LINGER")) {
    (void)::mmap(nullptr, 200'000'000, PROT_READ | PROT_WRITE,
                 MAP_PRIVATE | MAP_ANONYMOUS | MAP_POPULATE, -1, 0);
  }
  const int code = serve(*instance, sigterm_fd);
  instance->remove_pid_file();
  spdlog::info("exiting");
  logging::stop();
  return code;
}
