#include "tests/bench/supervised.hh"

#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <thread>

#include "tests/bench/error.hh"
#include "tests/support/contents.hh"

namespace vxs::bench {

namespace {

using Clock = std::chrono::steady_clock;

constexpr int kRestartTimeoutMs = 120'000;
constexpr int kStopTimeoutMs = 120'000;

}  // namespace

std::string last_log_field(const std::string& log, std::string_view prefix, std::string_view end) {
  const auto pos = log.rfind(prefix);
  if (pos == std::string::npos) return "?";
  const auto begin = pos + prefix.size();
  const auto line_end = std::min(log.find('\n', begin), log.find(end, begin));
  return log.substr(begin, line_end - begin);
}

SupervisedDaemon::SupervisedDaemon(const ServerPaths& paths, bool guests)
    : paths_(paths), guests_(guests) {
  std::filesystem::create_directories(machine_directory());
  start();
}

SupervisedDaemon::~SupervisedDaemon() { stop(); }

void SupervisedDaemon::start() {
  Command command = supervised_command(vxenstored_command(directory_.path(), paths_), paths_);
  // The start-up timings are logged at debug level.
  command.arguments.insert(command.arguments.end(), {"--log-level", "debug"});
  if (guests_) {
    std::replace(command.arguments.begin(), command.arguments.end(), std::string("off"),
                 std::string("on"));
    command.environment.emplace_back("FAKEXEN_DIR", machine_directory());
    command.environment.emplace_back("LD_PRELOAD", paths_.fakexen);
  }
  process_ = std::make_unique<Process>(command);
  wait_until_ready(*process_, socket_path(), directory_.path() / "log", kRestartTimeoutMs);
}

void SupervisedDaemon::stop() {
  process_->stop(SIGTERM, kStopTimeoutMs);
  for (const auto& entry : std::filesystem::directory_iterator("/proc")) {
    const std::string pid = entry.path().filename().string();
    if (pid.find_first_not_of("0123456789") != std::string::npos) continue;
    const bool uses_directory =
        support::contents(entry.path() / "cmdline").find(directory_.path().string() + "/") !=
        std::string::npos;
    if (uses_directory && std::stol(pid) != ::getpid())
      ::kill(static_cast<pid_t>(std::stol(pid)), SIGKILL);
  }
}

void SupervisedDaemon::restart_cleanly() {
  stop();
  start();
}

std::optional<pid_t> SupervisedDaemon::daemon() const {
  const pid_t pid = find_daemon_pid(process_->pid());
  return pid > 0 ? std::optional(pid) : std::nullopt;
}

pid_t SupervisedDaemon::wait_for_daemon() const {
  const auto deadline = Clock::now() + std::chrono::milliseconds(kRestartTimeoutMs);
  for (;;) {
    if (const auto pid = daemon()) return *pid;
    if (!process_->running()) throw BenchError("the supervisor exited:\n" + log());
    if (Clock::now() > deadline)
      throw BenchError("timed out waiting for the daemon to start:\n" + log());
    std::this_thread::sleep_for(std::chrono::milliseconds(1));
  }
}

Clock::time_point SupervisedDaemon::kill_daemon(int& pidfd) {
  const pid_t pid = wait_for_daemon();
  pidfd = static_cast<int>(::syscall(SYS_pidfd_open, pid, 0));
  if (pidfd < 0) throw BenchError("cannot open a pidfd for the daemon");
  const auto now = Clock::now();
  ::syscall(SYS_pidfd_send_signal, pidfd, SIGKILL, nullptr, 0);
  return now;
}

std::string SupervisedDaemon::log() const { return support::contents(directory_.path() / "log"); }

}  // namespace vxs::bench
