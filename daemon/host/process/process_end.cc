#include "daemon/host/process/process_end.hh"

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

namespace vxs::process {
namespace {

constexpr int kLookMs = 50;

/// Returns true if the process is still running. `proc_dir` is its open /proc directory, which
/// stays empty after the process exits even if the pid is reused.
bool runs(const Descriptor& folder) {
  const Descriptor file(::openat(folder.get(), "stat", O_RDONLY | O_CLOEXEC));
  std::array<char, 512> text{};
  const ssize_t size = file ? ::read(file.get(), text.data(), text.size()) : -1;
  if (size <= 0) return false;
  // The format is "7 (name) S …", where the name can contain parentheses.
  const std::string_view line(text.data(), static_cast<std::size_t>(size));
  const std::size_t state = line.rfind(") ") + 2;
  return state < line.size() && line[state] != 'Z' && line[state] != 'X';
}

void await_end(pid_t pid, const Descriptor& folder) {
  siginfo_t info{};
  while (::waitid(P_PID, static_cast<id_t>(pid), &info, WEXITED | WNOWAIT) != 0) {
    if (errno == EINTR) continue;
    while (runs(folder)) (void)::poll(nullptr, 0, kLookMs);  // not a child of this process
    return;
  }
}

/// Emulates a pidfd with a pipe and a helper thread.
Descriptor end_by_thread(pid_t pid) {
  Descriptor folder(
      ::open(("/proc/" + std::to_string(pid)).c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC));
  std::array<int, 2> ends{-1, -1};
  if (!folder || ::pipe2(ends.data(), O_CLOEXEC) != 0) return {};
  Descriptor end(ends[0]);
  Descriptor told(ends[1]);
  sigset_t all;
  sigset_t before;
  ::sigfillset(&all);
  ::pthread_sigmask(SIG_SETMASK, &all, &before);  // the helper thread must not get signals
  int error = 0;
  try {
    std::thread([pid, folder = std::move(folder), told = std::move(told)] {
      await_end(pid, folder);
      (void)!::write(told.get(), "", 1);
    }).detach();
  } catch (const std::system_error& failed) {
    error = failed.code().value();
  }
  ::pthread_sigmask(SIG_SETMASK, &before, nullptr);
  if (error != 0) end.reset();
  errno = error;
  return end;
}

}  // namespace

Descriptor end_of(pid_t pid) {
  Descriptor end(static_cast<int>(::syscall(SYS_pidfd_open, pid, 0)));
  // Container seccomp filters return EPERM for unknown system calls.
  if (end || (errno != ENOSYS && errno != EPERM)) return end;
  return end_by_thread(pid);
}

void send_signal(const Descriptor& end, pid_t pid, int number) noexcept {
  const bool sent = ::syscall(SYS_pidfd_send_signal, end.get(), number, nullptr, 0) == 0;
  if (sent || errno == ESRCH) return;
  // The descriptor is a pipe, or the system call is unavailable. Fall back to kill(), which leaves
  // a small window in which the process can exit and its pid can be reused.
  pollfd ended{.fd = end.get(), .events = POLLIN, .revents = 0};
  if (::poll(&ended, 1, 0) == 0) ::kill(pid, number);
}

}  // namespace vxs::process
