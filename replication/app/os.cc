#include "replication/app/os.hh"

#include <fcntl.h>
#include <poll.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <cstring>
#include <ctime>
#include <limits>

#include "replication/vms/vm_entry.hh"
#include "store/base/process_exit.hh"

namespace vxs::replication {
namespace {

constexpr int kExitCannotExecute = 127;

std::vector<char*> to_c_strings(std::vector<std::string>& strings) {
  std::vector<char*> result;
  result.reserve(strings.size() + 1);
  for (std::string& text : strings) result.push_back(text.data());
  result.push_back(nullptr);
  return result;
}

std::vector<std::string> build_environment(const Command& command) {
  std::vector<std::string> result;
  for (char** entry = environ; *entry != nullptr; ++entry) {
    const std::string_view text(*entry);
    const auto is_replaced = [&](const auto& variable) {
      return text.starts_with(variable.first) &&
             text.substr(variable.first.size()).starts_with('=');
    };
    if (std::none_of(command.environment.begin(), command.environment.end(), is_replaced)) {
      result.emplace_back(text);
    }
  }
  for (const auto& [name, value] : command.environment)
    result.push_back(std::string(name).append("=").append(value));
  return result;
}

/// Runs in the child between fork() and exec(). The parent is multithreaded, so only
/// async-signal-safe calls are allowed.
[[noreturn]] void exec_child(char** argv, char** envp, int output, bool survives_parent) noexcept {
  if (!survives_parent) ::prctl(PR_SET_PDEATHSIG, SIGKILL);
  sigset_t empty_mask;
  ::sigemptyset(&empty_mask);
  ::sigprocmask(SIG_SETMASK, &empty_mask, nullptr);
  if (output >= 0) {
    ::dup2(output, STDOUT_FILENO);
    ::dup2(output, STDERR_FILENO);
  }
  ::execvpe(argv[0], argv, envp);
  const char* const reason = ::strerrordesc_np(errno);
  for (const char* part :
       {"vxenstored-replicate: cannot execute ", const_cast<const char*>(argv[0]), ": ",
        reason == nullptr ? "unknown error" : reason, "\n"}) {
    (void)!::write(STDERR_FILENO, part, std::strlen(part));
  }
  ::_exit(kExitCannotExecute);
}

}  // namespace

Subprocess::Subprocess(const Command& command) {
  std::vector<std::string> arguments = command.arguments, environment = build_environment(command);
  const std::vector<char*> argv = to_c_strings(arguments), envp = to_c_strings(environment);
  const Descriptor output(
      command.output.empty()
          ? -1
          : ::open(command.output.c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600));
  pid_ = ::fork();
  if (pid_ == 0)
    exec_child(const_cast<char**>(argv.data()), const_cast<char**>(envp.data()), output.get(),
               command.survives_parent);
  if (pid_ > 0) {
    exit_fd_ = open_exit_fd(pid_);
  } else {
    status_ = kExitCannotExecute;
  }
}

Subprocess::~Subprocess() {
  if (status_) return;
  signal(SIGKILL);
  (void)wait(std::chrono::milliseconds(-1));
}

void Subprocess::signal(int number) const noexcept {
  if (!status_) ::kill(pid_, number);
}

std::optional<int> Subprocess::wait(std::chrono::milliseconds timeout) {
  if (status_) return status_;
  pollfd exit_event{.fd = exit_fd_.get(), .events = POLLIN, .revents = 0};
  while (::poll(&exit_event, 1, static_cast<int>(timeout.count())) < 0 && errno == EINTR) {
  }
  int status = 0;
  if (::waitpid(pid_, &status, timeout.count() < 0 ? 0 : WNOHANG) != pid_) return std::nullopt;
  status_ = WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
  return status_;
}

Signals::Signals() {
  sigset_t mask;
  ::sigemptyset(&mask);
  for (const int number : {SIGTERM, SIGINT, SIGHUP}) ::sigaddset(&mask, number);
  ::sigprocmask(SIG_BLOCK, &mask, nullptr);
  fd_.reset(::signalfd(-1, &mask, SFD_CLOEXEC | SFD_NONBLOCK));
}

bool Signals::consume() const noexcept {
  signalfd_siginfo info{};
  return ::read(fd_.get(), &info, sizeof info) == sizeof info;
}

Time now() noexcept {
  timespec time{};
  ::clock_gettime(CLOCK_BOOTTIME, &time);
  return std::chrono::duration_cast<Time>(std::chrono::seconds(time.tv_sec) +
                                          std::chrono::nanoseconds(time.tv_nsec));
}

std::string current_timestamp() { return format_timestamp(std::time(nullptr)); }

void wait_readable(const std::vector<int>& descriptors, Time deadline) noexcept {
  std::vector<pollfd> poll_fds;
  poll_fds.reserve(descriptors.size());
  for (const int fd : descriptors) poll_fds.push_back({.fd = fd, .events = POLLIN, .revents = 0});
  const Time remaining = std::clamp(deadline - now(), Time::zero(), Time(std::chrono::seconds(60)));
  const timespec timeout{.tv_sec = remaining.count() / 1'000'000,
                         .tv_nsec = remaining.count() % 1'000'000 * 1'000};
  (void)::ppoll(poll_fds.data(), poll_fds.size(), &timeout, nullptr);
}

}  // namespace vxs::replication
