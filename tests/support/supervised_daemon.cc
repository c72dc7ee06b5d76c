#include "tests/support/supervised_daemon.hh"

#include <signal.h>

#include <filesystem>
#include <fstream>
#include <stdexcept>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "tests/support/contents.hh"
#include "tests/support/daemon_ready.hh"
#include "tests/support/eventually.hh"

namespace vxs::support {
namespace {

using std::chrono::milliseconds;

constexpr auto kPollInterval = milliseconds(1);

VxenstoredOptions with_supervisor(VxenstoredOptions options, milliseconds backoff_max) {
  const std::string program = required_env("VXS_BUILD_DIR") + "/daemon/vxenstored-supervise";
  require_program(program, "ninja vxenstored-supervise");
  std::vector<std::string> command{program, "--backoff-max", std::to_string(backoff_max.count())};
  command.insert(command.end(), options.wrapper.begin(), options.wrapper.end());
  command.emplace_back("--");
  options.wrapper = std::move(command);
  return options;
}

/// Returns true if the process has exited, even if it has not been reaped yet.
bool has_exited(pid_t pid) {
  const std::string text = contents("/proc/" + std::to_string(pid) + "/stat");
  const auto name_end = text.rfind(')');
  return name_end == std::string::npos || text.compare(name_end, 3, ") Z") == 0;
}

}  // namespace

std::string session_area_path(pid_t supervisor) {
  std::error_code error;
  for (std::filesystem::directory_iterator it("/proc/" + std::to_string(supervisor) + "/fd", error),
       end;
       !error && it != end; it.increment(error)) {
    std::error_code ignored;
    const auto target = std::filesystem::read_symlink(it->path(), ignored).string();
    if (target.find("vxenstored-wire-area") != std::string::npos) return it->path().string();
  }
  return {};
}

SupervisedDaemon::SupervisedDaemon(VxenstoredOptions options, milliseconds backoff_max)
    : VxenstoredProcess(with_supervisor(std::move(options), backoff_max)) {}

SupervisedDaemon::~SupervisedDaemon() { shut_down(); }

pid_t SupervisedDaemon::daemon() const {
  const std::string supervisor = std::to_string(pid());
  std::ifstream children("/proc/" + supervisor + "/task/" + supervisor + "/children");
  pid_t first = 0;
  children >> first;
  return first;
}

pid_t SupervisedDaemon::kill_daemon_nowait() const {
  pid_t pid = 0;
  const bool killed = eventually([&] {
    pid = daemon();
    return pid > 0 && ::kill(pid, SIGKILL) == 0;
  });
  if (!killed) throw std::runtime_error("cannot kill the daemon: it is not running:\n" + output());
  return pid;
}

void SupervisedDaemon::kill_daemon() const {
  const pid_t pid = kill_daemon_nowait();
  while (::kill(pid, 0) == 0) std::this_thread::sleep_for(kPollInterval);
}

void SupervisedDaemon::kill_and_hold() {
  process().signal(SIGSTOP);
  const pid_t daemon = kill_daemon_nowait();
  if (!eventually([&] { return has_exited(daemon); })) {
    throw std::runtime_error("the daemon did not exit after SIGKILL");
  }
}

void SupervisedDaemon::resume_supervisor() { process().signal(SIGCONT); }

void SupervisedDaemon::shut_down(milliseconds timeout) {
  resume_supervisor();
  if (terminate(timeout)) return;
  for (const auto& entry : std::filesystem::directory_iterator("/proc")) {
    const std::string name = entry.path().filename().string();
    if (name.find_first_not_of("0123456789") != std::string::npos) continue;
    if (contents(entry.path() / "cmdline").find(dir() + "/") != std::string::npos) {
      (void)::kill(static_cast<pid_t>(std::stol(name)), SIGKILL);
    }
  }
}

}  // namespace vxs::support
