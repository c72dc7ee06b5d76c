#include "replication/app/program.hh"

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

#include "daemon/host/process/process_end.hh"
#include "replication/vms/vm_entry.hh"

namespace vxs::replication {
namespace {

constexpr int kCannotRun = 127;

std::vector<char*> pointers(std::vector<std::string>& strings) {
  std::vector<char*> result;
  result.reserve(strings.size() + 1);
  for (std::string& text : strings) result.push_back(text.data());
  result.push_back(nullptr);
  return result;
}

std::vector<std::string> environment_of(const Command& command) {
  std::vector<std::string> result;
  for (char** entry = environ; *entry != nullptr; ++entry) {
    const std::string_view text(*entry);
    const auto is_replaced = [&](const auto& each) {
      return text.starts_with(each.first) && text.substr(each.first.size()).starts_with('=');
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
[[noreturn]] void become(char** argv, char** envp, int output, bool outlives_us) noexcept {
  if (!outlives_us) ::prctl(PR_SET_PDEATHSIG, SIGKILL);
  sigset_t none;
  ::sigemptyset(&none);
  ::sigprocmask(SIG_SETMASK, &none, nullptr);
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
  ::_exit(kCannotRun);
}

}  // namespace

Program::Program(const Command& command) {
  std::vector<std::string> arguments = command.arguments, environment = environment_of(command);
  const std::vector<char*> argv = pointers(arguments), envp = pointers(environment);
  const process::Descriptor output(
      command.output.empty()
          ? -1
          : ::open(command.output.c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600));
  pid_ = ::fork();
  if (pid_ == 0)
    become(const_cast<char**>(argv.data()), const_cast<char**>(envp.data()), output.get(),
           command.outlives_us);
  if (pid_ > 0) {
    end_ = process::end_of(pid_);
  } else {
    status_ = kCannotRun;
  }
}

Program::~Program() {
  if (status_) return;
  signal(SIGKILL);
  (void)wait(std::chrono::milliseconds(-1));
}

void Program::signal(int number) const noexcept {
  if (!status_) ::kill(pid_, number);
}

std::optional<int> Program::wait(std::chrono::milliseconds patience) {
  if (status_) return status_;
  pollfd end{.fd = end_.get(), .events = POLLIN, .revents = 0};
  while (::poll(&end, 1, static_cast<int>(patience.count())) < 0 && errno == EINTR) {
  }
  int status = 0;
  if (::waitpid(pid_, &status, patience.count() < 0 ? 0 : WNOHANG) != pid_) return std::nullopt;
  status_ = WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
  return status_;
}

Signals::Signals() {
  sigset_t ours;
  ::sigemptyset(&ours);
  for (const int number : {SIGTERM, SIGINT, SIGHUP}) ::sigaddset(&ours, number);
  ::sigprocmask(SIG_BLOCK, &ours, nullptr);
  fd_.reset(::signalfd(-1, &ours, SFD_CLOEXEC | SFD_NONBLOCK));
}

bool Signals::take() const noexcept {
  signalfd_siginfo info{};
  return ::read(fd_.get(), &info, sizeof info) == sizeof info;
}

Time now() noexcept {
  timespec time{};
  ::clock_gettime(CLOCK_BOOTTIME, &time);
  return std::chrono::duration_cast<Time>(std::chrono::seconds(time.tv_sec) +
                                          std::chrono::nanoseconds(time.tv_nsec));
}

std::string clock_text() { return clock_text(std::time(nullptr)); }

void wait_for(const std::vector<int>& descriptors, Time until) noexcept {
  std::vector<pollfd> polled;
  polled.reserve(descriptors.size());
  for (const int fd : descriptors) polled.push_back({.fd = fd, .events = POLLIN, .revents = 0});
  const Time left = std::clamp(until - now(), Time::zero(), Time(std::chrono::seconds(60)));
  const timespec limit{.tv_sec = left.count() / 1'000'000,
                       .tv_nsec = left.count() % 1'000'000 * 1'000};
  (void)::ppoll(polled.data(), polled.size(), &limit, nullptr);
}

}  // namespace vxs::replication
