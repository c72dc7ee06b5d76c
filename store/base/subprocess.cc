#include "store/base/subprocess.hh"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <sys/eventfd.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cassert>
#include <cerrno>
#include <cstring>
#include <limits>
#include <utility>

#include "store/base/c_strings.hh"
#include "store/base/crash_point.hh"
#include "store/base/process_exit.hh"

namespace vxs {
namespace {

constexpr int kExecFailedStatus = 127;

/// Everything that the child needs before exec. The parent prepares it, because the child of a
/// multithreaded process must not allocate.
struct ExecPlan {
  const Subprocess::Options& options;
  const char* program;
  std::vector<char*> argv;
  std::vector<char*> envp;
  std::map<int, int> descriptors;
  int program_fd;
  int error_pipe;  ///< Receives errno if exec fails. -1 if the child prints the error instead.
  pid_t parent;
};

std::vector<std::string> child_environment(const Subprocess::Options& options) {
  std::vector<std::string> result;
  for (char** entry = environ; *entry != nullptr; ++entry) {
    const std::string name(*entry, std::strcspn(*entry, "="));
    if (!options.environment.contains(name)) result.emplace_back(*entry);
  }
  for (const auto& [name, value] : options.environment) {
    if (value) result.push_back(name + '=' + *value);
  }
  return result;
}

/// Replaces each descriptor in `plan` that the child would overwrite before using it with a copy
/// that has a higher number. Returns the copies.
Result<std::vector<Descriptor>> avoid_collisions(ExecPlan& plan) {
  const std::map<int, int>& requested = plan.options.descriptors;
  std::vector<int*> needed{&plan.program_fd, &plan.error_pipe};
  for (auto& [target, source] : plan.descriptors) needed.push_back(&source);
  std::vector<Descriptor> copies;
  for (int* const fd : needed) {
    const auto mapping = requested.find(*fd);
    if (mapping == requested.end() || mapping->second == *fd) continue;
    *fd = ::fcntl(*fd, F_DUPFD_CLOEXEC, requested.rbegin()->first + 1);
    if (*fd < 0) return os_error("cannot duplicate a descriptor", errno);
    copies.emplace_back(*fd);
  }
  return copies;
}

// The next two functions run in the child, possibly in the parent's memory. They may only call
// async-signal-safe functions, and must not modify anything but their local variables and errno.

/// Returns only on failure, with errno set.
void exec_program(const ExecPlan& plan) noexcept {
  struct sigaction action {};
  action.sa_handler = SIG_DFL;
  for (int number = 1; number < NSIG; ++number) ::sigaction(number, &action, nullptr);
  if (plan.options.new_session && ::setsid() < 0) return;
  if (const int number = plan.options.parent_death_signal; number != 0) {
    if (::prctl(PR_SET_PDEATHSIG, number) != 0) return;
    if (::getppid() != plan.parent) ::_exit(kExecFailedStatus);  // The parent has already exited.
  }
  for (const auto& [target, source] : plan.descriptors) {
    // dup2() does not clear close-on-exec if the numbers are equal.
    if ((source == target ? ::fcntl(target, F_SETFD, 0) : ::dup2(source, target)) < 0) return;
  }
  sigset_t no_signals;
  ::sigemptyset(&no_signals);
  ::sigprocmask(SIG_SETMASK, &no_signals, nullptr);
  if (plan.program_fd < 0) {
    ::execvpe(plan.program, plan.argv.data(), plan.envp.data());
    return;
  }
  ::fexecve(plan.program_fd, plan.argv.data(), plan.envp.data());
  // fexecve() fails for scripts, because the interpreter cannot reopen a close-on-exec descriptor.
  if (errno == ENOENT) ::execve(plan.program, plan.argv.data(), plan.envp.data());
}

[[noreturn, gnu::noinline]] void run_child(const ExecPlan& plan) noexcept {
  if (plan.error_pipe < 0)
    VXS_CRASH_POINT("child-forked");  // not while sharing the parent's memory
  exec_program(plan);
  const int error = errno;
  if (plan.error_pipe >= 0) {
    (void)!::write(plan.error_pipe, &error, sizeof error);
  } else {
    const char* const cause = ::strerrordesc_np(error);
    for (const char* part : {plan.options.exec_failure_prefix.c_str(), plan.program, ": ",
                             cause != nullptr ? cause : "unknown error", "\n"}) {
      (void)!::write(STDERR_FILENO, part, std::strlen(part));
    }
  }
  ::_exit(kExecFailedStatus);
}

/// Returns the child's pid, or -1 with errno set. This is a separate function so that the child of
/// vfork() shares no live local variables with the parent. posix_spawn() cannot be used, because
/// it supports neither a parent-death signal nor execution from a descriptor.
[[gnu::noinline]] pid_t fork_child(const ExecPlan& plan) noexcept {
  // NOLINTBEGIN(clang-analyzer-security.insecureAPI.vfork,clang-analyzer-unix.Vfork)
  const pid_t pid = plan.error_pipe >= 0 ? ::vfork() : ::fork();
  if (pid == 0) run_child(plan);
  // NOLINTEND(clang-analyzer-security.insecureAPI.vfork,clang-analyzer-unix.Vfork)
  return pid;
}

/// Blocks all signals around the fork, so that no handler of the parent runs in the child.
Result<pid_t> fork_with_signals_blocked(const ExecPlan& plan) {
  sigset_t all_signals;
  sigset_t old_mask;
  ::sigfillset(&all_signals);
  ::pthread_sigmask(SIG_SETMASK, &all_signals, &old_mask);
  const pid_t pid = fork_child(plan);
  const int error = errno;
  ::pthread_sigmask(SIG_SETMASK, &old_mask, nullptr);
  if (pid < 0) return os_error("cannot fork", error);
  return pid;
}

ssize_t read_pipe(const Pipe& pipe, void* buffer, std::size_t size) noexcept {
  for (;;) {
    const ssize_t count = ::read(pipe.read_end.get(), buffer, size);
    if (count >= 0 || errno != EINTR) return count;
  }
}

}  // namespace

Result<Subprocess> Subprocess::start(const Options& options) {
  assert(!options.arguments.empty());
  std::vector<std::string> arguments = options.arguments;
  std::vector<std::string> environment = child_environment(options);
  Pipe errors;
  if (options.exec_failure_prefix.empty()) errors = VXS_TRY(make_pipe());
  ExecPlan plan{.options = options,
                .program = (options.program.empty() ? arguments.front() : options.program).c_str(),
                .argv = c_strings(arguments),
                .envp = c_strings(environment),
                .descriptors = options.descriptors,
                .program_fd = options.program_fd,
                .error_pipe = errors.write_end.get(),
                .parent = ::getpid()};
  std::vector<Descriptor> copies = VXS_TRY(avoid_collisions(plan));
  const pid_t pid = VXS_TRY(fork_with_signals_blocked(plan));
  Subprocess child(pid);

  // A successful exec closes the last write end of the pipe.
  copies.clear();
  errors.write_end.reset();
  if (int error = 0; errors.read_end && read_pipe(errors, &error, sizeof error) > 0) {
    return os_error("cannot run", plan.program, error);
  }
  return child;
}

Subprocess::Subprocess(Subprocess&& other) noexcept
    : pid_(std::exchange(other.pid_, -1)),
      exit_fd_(std::move(other.exit_fd_)),
      status_(other.status_) {}

Subprocess& Subprocess::operator=(Subprocess&& other) noexcept {
  Subprocess previous(std::move(other));
  std::swap(pid_, previous.pid_);
  std::swap(exit_fd_, previous.exit_fd_);
  std::swap(status_, previous.status_);
  return *this;
}

Subprocess::~Subprocess() {
  signal(SIGKILL);
  wait();
}

int Subprocess::exit_fd() {
  if (!exit_fd_) {
    // The pid of a reaped child may have been reused, so use a descriptor that is already readable.
    exit_fd_ = needs_reaping() ? open_exit_fd(pid_) : Descriptor(::eventfd(1, EFD_CLOEXEC));
  }
  return exit_fd_.get();
}

void Subprocess::signal(int number) const noexcept {
  if (needs_reaping()) ::kill(pid_, number);  // The pid cannot be reused until it is reaped.
}

int Subprocess::wait() noexcept {
  if (needs_reaping()) status_ = reap_child(pid_).value_or(0);
  return status_.value_or(0);
}

std::optional<int> Subprocess::wait_for(std::chrono::milliseconds timeout) {
  using Clock = std::chrono::steady_clock;
  const Clock::time_point start = Clock::now();
  while (needs_reaping()) {
    if (int status = 0; ::waitpid(pid_, &status, WNOHANG) != 0) {
      status_ = status;
      break;
    }
    const auto remaining =
        timeout - std::chrono::floor<std::chrono::milliseconds>(Clock::now() - start);
    if (remaining.count() <= 0) break;
    pollfd exited{.fd = exit_fd(), .events = POLLIN, .revents = 0};
    // Without a descriptor, check again every millisecond.
    const std::chrono::milliseconds limit(exited.fd < 0 ? 1 : std::numeric_limits<int>::max());
    (void)::poll(&exited, 1, static_cast<int>(std::min(remaining, limit).count()));
  }
  return status_;
}

pid_t Subprocess::release() && noexcept { return std::exchange(pid_, -1); }

int shell_status(int wait_status) noexcept {
  return WIFEXITED(wait_status) ? WEXITSTATUS(wait_status) : 128 + WTERMSIG(wait_status);
}

Result<Pipe> make_pipe() {
  std::array<int, 2> fds{};
  if (::pipe2(fds.data(), O_CLOEXEC) != 0) return os_error("cannot create a pipe", errno);
  return Pipe{Descriptor(fds[0]), Descriptor(fds[1])};
}

Result<void, int> write_fully(int fd, std::string_view bytes) noexcept {
  while (!bytes.empty()) {
    const ssize_t written = ::write(fd, bytes.data(), bytes.size());
    if (written < 0 && errno != EINTR) return tl::unexpected(errno);
    if (written > 0) bytes.remove_prefix(static_cast<std::size_t>(written));
  }
  return {};
}

Result<std::string, int> read_to_end(int fd) {
  std::string bytes;
  std::array<char, 64 << 10> chunk;
  while (const ssize_t count = ::read(fd, chunk.data(), chunk.size())) {
    if (count < 0 && errno != EINTR) return tl::unexpected(errno);
    if (count > 0) bytes.append(chunk.data(), static_cast<std::size_t>(count));
  }
  return bytes;
}

Result<CapturedOutput> capture_output(Subprocess::Options options) {
  Pipe pipe = VXS_TRY(make_pipe());
  options.descriptors[STDOUT_FILENO] = pipe.write_end.get();
  Subprocess child = VXS_TRY(Subprocess::start(options));
  pipe.write_end.reset();
  auto text = read_to_end(pipe.read_end.get());
  if (!text) return os_error("cannot read the output of", options.arguments.front(), text.error());
  CapturedOutput output;
  output.text = std::move(*text);
  output.wait_status = child.wait();
  return output;
}

}  // namespace vxs
