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
#include "tests/support/patience.hh"

namespace vxs::support {
namespace {

using std::chrono::milliseconds;

constexpr auto kLook = milliseconds(1);

VxenstoredOptions below_supervisor(VxenstoredOptions options, milliseconds backoff_max) {
  const std::string program = required_env("VXS_BUILD_DIR") + "/daemon/vxenstored-supervise";
  require_program(program, "ninja vxenstored-supervise");
  std::vector<std::string> command{program, "--backoff-max", std::to_string(backoff_max.count())};
  command.insert(command.end(), options.wrapper.begin(), options.wrapper.end());
  command.emplace_back("--");
  options.wrapper = std::move(command);
  return options;
}

/// Returns true if the process has exited, even if it has not been reaped yet.
bool is_dead(pid_t pid) {
  const std::string text = contents("/proc/" + std::to_string(pid) + "/stat");
  const auto name = text.rfind(')');
  return name == std::string::npos || text.compare(name, 3, ") Z") == 0;
}

}  // namespace

std::string session_area_of(pid_t supervisor) {
  std::error_code error;
  for (std::filesystem::directory_iterator at("/proc/" + std::to_string(supervisor) + "/fd", error),
       end;
       !error && at != end; at.increment(error)) {
    std::error_code gone;
    const auto target = std::filesystem::read_symlink(at->path(), gone).string();
    if (target.find("vxenstored-wire-area") != std::string::npos) return at->path().string();
  }
  return {};
}

SupervisedDaemon::SupervisedDaemon(VxenstoredOptions options, milliseconds backoff_max)
    : VxenstoredProcess(below_supervisor(std::move(options), backoff_max)) {}

SupervisedDaemon::~SupervisedDaemon() { end(); }

pid_t SupervisedDaemon::daemon() const {
  const std::string supervisor = std::to_string(pid());
  std::ifstream children("/proc/" + supervisor + "/task/" + supervisor + "/children");
  pid_t first = 0;
  children >> first;
  return first;
}

pid_t SupervisedDaemon::strike_daemon() const {
  pid_t pid = 0;
  const bool killed = eventually([&] {
    pid = daemon();
    return pid > 0 && ::kill(pid, SIGKILL) == 0;
  });
  if (!killed) throw std::runtime_error("cannot kill the daemon: it is not running:\n" + output());
  return pid;
}

void SupervisedDaemon::kill_daemon() const {
  const pid_t pid = strike_daemon();
  while (::kill(pid, 0) == 0) std::this_thread::sleep_for(kLook);
}

void SupervisedDaemon::hold_down() {
  process().signal(SIGSTOP);
  const pid_t daemon = strike_daemon();
  if (!eventually([&] { return is_dead(daemon); })) {
    throw std::runtime_error("the daemon did not exit after SIGKILL");
  }
}

void SupervisedDaemon::go_on() { process().signal(SIGCONT); }

void SupervisedDaemon::end(milliseconds patience) {
  go_on();
  if (terminate(patience)) return;
  for (const auto& entry : std::filesystem::directory_iterator("/proc")) {
    const std::string name = entry.path().filename().string();
    if (name.find_first_not_of("0123456789") != std::string::npos) continue;
    if (contents(entry.path() / "cmdline").find(dir() + "/") != std::string::npos) {
      (void)::kill(static_cast<pid_t>(std::stol(name)), SIGKILL);
    }
  }
}

}  // namespace vxs::support
