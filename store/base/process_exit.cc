#include "store/base/process_exit.hh"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <sys/syscall.h>
#include <sys/wait.h>

#include <array>
#include <cerrno>
#include <string>
#include <string_view>
#include <system_error>
#include <thread>

// The C library on older hosts has no wrappers for these system calls.
#ifndef SYS_pidfd_send_signal
#define SYS_pidfd_send_signal 424
#endif
#ifndef SYS_pidfd_open
#define SYS_pidfd_open 434
#endif

namespace vxs {
namespace {

constexpr int kPollIntervalMs = 50;

/// Returns true if the process is still running. `proc_dir` is its open /proc directory, which
/// stays empty after the process exits even if the pid is reused.
bool is_running(const Descriptor& proc_dir) {
  const Descriptor file(::openat(proc_dir.get(), "stat", O_RDONLY | O_CLOEXEC));
  std::array<char, 512> text{};
  const ssize_t size = file ? ::read(file.get(), text.data(), text.size()) : -1;
  if (size <= 0) return false;
  // The format is "7 (name) S …", where the name can contain parentheses.
  const std::string_view line(text.data(), static_cast<std::size_t>(size));
  const std::size_t state = line.rfind(") ") + 2;
  return state < line.size() && line[state] != 'Z' && line[state] != 'X';
}

void wait_for_exit(pid_t pid, const Descriptor& proc_dir) {
  siginfo_t info{};
  while (::waitid(P_PID, static_cast<id_t>(pid), &info, WEXITED | WNOWAIT) != 0) {
    if (errno == EINTR) continue;
    while (is_running(proc_dir))
      (void)::poll(nullptr, 0, kPollIntervalMs);  // not a child of this process
    return;
  }
}

/// Emulates a pidfd with a pipe and a helper thread.
Descriptor emulate_pidfd(pid_t pid) {
  Descriptor proc_dir(
      ::open(("/proc/" + std::to_string(pid)).c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC));
  std::array<int, 2> pipe_fds{-1, -1};
  if (!proc_dir || ::pipe2(pipe_fds.data(), O_CLOEXEC) != 0) return {};
  Descriptor exit_fd(pipe_fds[0]);
  Descriptor write_end(pipe_fds[1]);
  sigset_t all;
  sigset_t old_mask;
  ::sigfillset(&all);
  ::pthread_sigmask(SIG_SETMASK, &all, &old_mask);  // the helper thread must not get signals
  int error = 0;
  try {
    std::thread([pid, proc_dir = std::move(proc_dir), write_end = std::move(write_end)] {
      wait_for_exit(pid, proc_dir);
      (void)!::write(write_end.get(), "", 1);
    }).detach();
  } catch (const std::system_error& exception) {
    error = exception.code().value();
  }
  ::pthread_sigmask(SIG_SETMASK, &old_mask, nullptr);
  if (error != 0) exit_fd.reset();
  errno = error;
  return exit_fd;
}

}  // namespace

Descriptor open_exit_fd(pid_t pid) {
  Descriptor exit_fd(static_cast<int>(::syscall(SYS_pidfd_open, pid, 0)));
  // Treat EPERM like ENOSYS, because container seccomp filters return it for unknown system calls.
  if (exit_fd || (errno != ENOSYS && errno != EPERM)) return exit_fd;
  return emulate_pidfd(pid);
}

void send_signal(const Descriptor& exit_fd, pid_t pid, int signal_number) noexcept {
  const bool sent = ::syscall(SYS_pidfd_send_signal, exit_fd.get(), signal_number, nullptr, 0) == 0;
  if (sent || errno == ESRCH) return;
  // The descriptor is a pipe, or the system call is unavailable. Fall back to kill(), which leaves
  // a small window in which the process can exit and its pid can be reused.
  pollfd poll_fd{.fd = exit_fd.get(), .events = POLLIN, .revents = 0};
  if (::poll(&poll_fd, 1, 0) == 0) ::kill(pid, signal_number);
}

std::optional<int> reap_child(pid_t pid) noexcept {
  int status = 0;
  while (::waitpid(pid, &status, 0) < 0) {
    if (errno != EINTR) return std::nullopt;
  }
  return status;
}

}  // namespace vxs
