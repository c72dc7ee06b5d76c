#include "daemon/process/daemonize.hh"

#include <fcntl.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <initializer_list>
#include <string>

#include "store/base/process_exit.hh"
#include "store/base/subprocess.hh"

namespace vxs::process {
namespace {

// The first byte on the pipe is the result. kFailed is followed by the error message.
constexpr char kReady = 'R';
constexpr char kFailed = 'F';

constexpr const char* kModeVariable = "VXENSTORED_MODE";
constexpr const char* kDaemonMode = "daemon";

void print_error(std::string_view text) noexcept {
  (void)write_fully(STDERR_FILENO, "vxenstored: ");
  (void)write_fully(STDERR_FILENO, text);
  (void)write_fully(STDERR_FILENO, "\n");
}

std::string read_until_ready_or_eof(int fd) {
  std::string message;
  char buffer[512];
  while (message.empty() || message.front() != kReady) {
    const ssize_t bytes_read = ::read(fd, buffer, sizeof(buffer));
    if (bytes_read < 0 && errno == EINTR) continue;
    if (bytes_read <= 0) break;
    message.append(buffer, static_cast<std::size_t>(bytes_read));
  }
  return message;
}

/// Reaps the daemon, for which this process is the subreaper, and describes how it terminated.
std::string describe_exit() {
  const int status = reap_child(-1).value_or(0);
  if (WIFSIGNALED(status)) {
    return "the daemon was killed by signal " + std::to_string(WTERMSIG(status)) +
           " during start-up";
  }
  return "the daemon exited with status " + std::to_string(WEXITSTATUS(status)) +
         " during start-up";
}

/// Runs in the original process: waits for the result of start-up and exits accordingly.
[[noreturn]] void wait_as_parent(int from_daemon, pid_t first_child) {
  reap_child(first_child);
  const std::string message = read_until_ready_or_eof(from_daemon);
  if (!message.empty() && message.front() == kReady) ::_exit(EXIT_SUCCESS);
  print_error(message.empty() ? describe_exit() : message.substr(1));
  ::_exit(EXIT_FAILURE);
}

}  // namespace

bool is_daemon_mode() noexcept {
  const char* mode = std::getenv(kModeVariable);
  return mode != nullptr && std::string_view(mode) == kDaemonMode;
}

void set_daemon_mode() { ::setenv(kModeVariable, kDaemonMode, 1); }

void redirect_stdio_to_null() noexcept {
  const Descriptor null(::open("/dev/null", O_RDWR | O_CLOEXEC));
  if (!null) return;
  for (const int fd : {STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO}) ::dup2(null.get(), fd);
}

Startup Startup::in_foreground() { return Startup(); }

Result<Startup> Startup::in_background() {
  int pipe_fds[2];
  if (::pipe2(pipe_fds, O_CLOEXEC) != 0) return os_error("cannot create a pipe", errno);
  const Descriptor read_end(pipe_fds[0]);
  Descriptor write_end(pipe_fds[1]);
  // Become a subreaper, so that the daemon is reparented to this process when the first child exits
  // and its exit status can be collected.
  (void)::prctl(PR_SET_CHILD_SUBREAPER, 1);
  const pid_t first = ::fork();
  if (first < 0) return os_error("cannot fork", errno);
  if (first > 0) {
    write_end.reset();
    wait_as_parent(read_end.get(), first);
  }
  // In the first child: start a new session and fork again, so that the daemon can never acquire a
  // controlling terminal.
  const pid_t second = ::setsid() < 0 ? -1 : ::fork();
  if (second < 0) {
    const int error = errno;
    Startup startup;
    startup.to_parent_ = std::move(write_end);
    startup.fail(std::string("cannot fork: ") + std::strerror(error));
    ::_exit(EXIT_FAILURE);
  }
  if (second > 0) ::_exit(EXIT_SUCCESS);
  (void)::prctl(PR_SET_CHILD_SUBREAPER, 0);
  if (::chdir("/") != 0) return os_error("cannot change directory to /", errno);
  set_daemon_mode();
  Startup startup;
  startup.to_parent_ = std::move(write_end);
  return startup;
}

void Startup::succeed() {
  if (!to_parent_) return;
  redirect_stdio_to_null();
  (void)write_fully(to_parent_.get(), std::string_view(&kReady, 1));
  to_parent_.reset();
}

void Startup::fail(std::string_view text) {
  if (!to_parent_) return print_error(text);
  (void)write_fully(to_parent_.get(), std::string(1, kFailed).append(text));
  to_parent_.reset();
}

void normalise_process() {
  int fd = ::open("/dev/null", O_RDWR);
  while (fd >= 0 && fd <= STDERR_FILENO) fd = ::open("/dev/null", O_RDWR);
  if (fd > STDERR_FILENO) ::close(fd);
  ::umask(0077);
}

}  // namespace vxs::process
