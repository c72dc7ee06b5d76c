#include "tests/bench/process.hh"

#include <fcntl.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <chrono>
#include <csignal>
#include <cstdlib>

#include "store/base/c_strings.hh"
#include "tests/bench/error.hh"
#include "tests/support/eventually.hh"
#include "tests/support/processes.hh"

namespace vxs::bench {

namespace {

constexpr int kExecFailed = 127;

// Runs in the child. Sets the parent-death signal and unblocks all signals, because the child
// inherits the signal mask.
void prepare_child(int parent_death_signal) {
  ::setpgid(0, 0);
  ::prctl(PR_SET_PDEATHSIG, parent_death_signal);
  sigset_t empty_set;
  sigemptyset(&empty_set);
  sigprocmask(SIG_SETMASK, &empty_set, nullptr);
}

pid_t fork_or_throw() {
  const pid_t pid = ::fork();
  if (pid < 0) throw BenchError("fork failed");
  if (pid > 0) ::setpgid(pid, pid);  // The child may not have run yet.
  return pid;
}

[[noreturn]] void execute(const Command& command) {
  const int log = ::open(command.log.c_str(), O_WRONLY | O_CREAT | O_APPEND, 0600);
  const int null = ::open("/dev/null", O_RDONLY);
  if (log < 0 || null < 0) ::_exit(kExecFailed);
  if (!command.cgroup.empty()) {
    const int members = ::open((command.cgroup / "cgroup.procs").c_str(), O_WRONLY | O_CLOEXEC);
    if (::write(members, "0", 1) != 1) ::_exit(kExecFailed);
  }
  ::dup2(null, STDIN_FILENO);
  ::dup2(log, STDOUT_FILENO);
  ::dup2(log, STDERR_FILENO);
  // These variables would make the daemon use sockets outside its scratch directory.
  for (const char* name : {"XENSTORED_PATH", "NOTIFY_SOCKET"}) ::unsetenv(name);
  for (const auto& [name, value] : command.environment) ::setenv(name.c_str(), value.c_str(), 1);
  std::vector<std::string> arguments = command.arguments;
  const std::vector<char*> argv = c_strings(arguments);
  ::execv(argv.front(), argv.data());
  ::_exit(kExecFailed);
}

}  // namespace

Process::Process(const Command& command) : pid_(fork_or_throw()) {
  if (pid_ == 0) {
    prepare_child(command.parent_death_signal);
    execute(command);
  }
}

Process::Process(const std::function<int()>& body) : pid_(fork_or_throw()) {
  if (pid_ == 0) {
    prepare_child(SIGKILL);
    ::closefrom(STDERR_FILENO + 1);
    // An exception must not unwind into the parent's destructors.
    [&]() noexcept { ::_exit(body()); }();
  }
}

Process::~Process() { stop(SIGKILL, 0); }

bool Process::running() {
  if (reaped_) return false;
  int status = 0;
  if (::waitpid(pid_, &status, WNOHANG) == pid_) reaped_ = true;
  return !reaped_;
}

void Process::stop(int signal, int timeout_ms) {
  if (!running()) return;
  if (signal != SIGKILL) ::kill(pid_, signal);
  if (support::eventually([this] { return !running(); }, std::chrono::milliseconds(timeout_ms)))
    return;
  ::kill(-pid_, SIGKILL);
  support::eventually([this] { return support::members_of(pid_).empty(); });
  int status = 0;
  ::waitpid(pid_, &status, 0);
  reaped_ = true;
}

}  // namespace vxs::bench
