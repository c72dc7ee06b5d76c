#include "tests/support/child_process.hh"

#include <fcntl.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <stdexcept>
#include <string_view>
#include <utility>

#include "store/base/c_strings.hh"
#include "store/base/process_exit.hh"
#include "tests/support/eventually.hh"
#include "tests/support/processes.hh"

namespace vxs::support {
namespace {

using std::chrono::milliseconds;

// Returns the caller's environment with the command's changes applied, as "NAME=value" strings.
std::vector<std::string> build_environment(const Command& command) {
  std::map<std::string, std::string> merged;
  for (char** entry = environ; *entry != nullptr; ++entry) {
    const std::string_view text(*entry);
    const size_t equals = text.find('=');
    if (equals == std::string_view::npos) continue;
    merged.emplace(text.substr(0, equals), text.substr(equals + 1));
  }
  for (const std::string& name : command.unset) merged.erase(name);
  for (const auto& [name, value] : command.env) {
    // Keep inherited LD_PRELOAD entries, which simulate properties of the machine such as a slow
    // disk.
    std::string& current = merged[name];
    current = name == "LD_PRELOAD" && !current.empty() ? value + ':' + current : value;
  }
  std::vector<std::string> result;
  for (const auto& [name, value] : merged) result.push_back(name + "=" + value);
  return result;
}

// Runs between fork() and exec in a multi-threaded process, so it may only make async-signal-safe
// calls.
[[noreturn]] void exec_child(char** argv, char** envp, int output, pid_t parent, bool is_group) {
  if (is_group) setpgid(0, 0);
  prctl(PR_SET_PDEATHSIG, is_group ? SIGTERM : SIGKILL);
  if (getppid() != parent) _exit(127);
  if (output >= 0) {
    dup2(output, STDOUT_FILENO);
    dup2(output, STDERR_FILENO);
  }
  sigset_t empty_mask;
  sigemptyset(&empty_mask);
  sigprocmask(SIG_SETMASK, &empty_mask, nullptr);
  execve(argv[0], argv, envp);
  _exit(127);
}

}  // namespace

ChildProcess::ChildProcess(const Command& command) : has_group_(command.is_group) {
  std::vector<std::string> arguments = command.argv;
  std::vector<std::string> environment = build_environment(command);
  std::vector<char*> argv = c_strings(arguments);
  std::vector<char*> envp = c_strings(environment);
  int output = -1;
  if (!command.output.empty()) {
    output = open(command.output.c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
    if (output < 0) throw std::runtime_error(command.output + ": " + std::strerror(errno));
  }
  const pid_t parent = getpid();
  pid_ = fork();
  if (pid_ == 0) exec_child(argv.data(), envp.data(), output, parent, has_group_);
  const int error = errno;
  if (output >= 0) close(output);
  if (pid_ < 0) throw std::runtime_error(std::string("fork: ") + std::strerror(error));
  if (has_group_) setpgid(pid_, pid_);  // The child may not have run yet.
}

ChildProcess::~ChildProcess() { kill9(); }

ChildProcess::ChildProcess(ChildProcess&& other) noexcept
    : pid_(std::exchange(other.pid_, -1)),
      has_group_(std::exchange(other.has_group_, false)),
      status_(std::exchange(other.status_, std::nullopt)) {}

ChildProcess& ChildProcess::operator=(ChildProcess&& other) noexcept {
  if (this != &other) {
    kill9();
    pid_ = std::exchange(other.pid_, -1);
    has_group_ = std::exchange(other.has_group_, false);
    status_ = std::exchange(other.status_, std::nullopt);
  }
  return *this;
}

bool ChildProcess::running() { return pid_ > 0 && !wait(milliseconds(0)); }

void ChildProcess::signal(int number) const {
  if (pid_ > 0 && !status_) kill(pid_, number);
}

std::optional<int> ChildProcess::wait(milliseconds timeout) {
  if (pid_ <= 0 || status_) return status_;
  int status = 0;
  if (eventually([&] { return waitpid(pid_, &status, WNOHANG) == pid_; }, timeout))
    status_ = status;
  return status_;
}

void ChildProcess::kill9() {
  // Stop all members first, so that none can react to the death of another.
  if (std::exchange(has_group_, false) && kill(-pid_, SIGSTOP) == 0) {
    kill(-pid_, SIGKILL);
    eventually([this] { return members_of(pid_).empty(); });
  }
  if (pid_ <= 0 || status_) return;
  kill(pid_, SIGKILL);
  status_ = reap_child(pid_).value_or(0);
}

}  // namespace vxs::support
