// Tests the detection of process exit. These tests also run under old_kernel, which simulates an
// older kernel.
#include "store/base/process_exit.hh"

#include <gtest/gtest.h>
#include <poll.h>
#include <signal.h>
#include <sys/wait.h>

#include <array>
#include <cerrno>

namespace vxs {
namespace {

pid_t spawn_sleeper() {
  const pid_t pid = ::fork();
  if (pid == 0) {
    for (;;) ::pause();
  }
  return pid;
}

bool wait_for_exit(const Descriptor& exit_fd, int timeout_ms) {
  pollfd watched{.fd = exit_fd.get(), .events = POLLIN, .revents = 0};
  return ::poll(&watched, 1, timeout_ms) == 1;
}

TEST(ProcessExit, DetectsChildExitWithoutReapingIt) {
  const pid_t pid = spawn_sleeper();
  const Descriptor exit_fd = open_exit_fd(pid);
  ASSERT_TRUE(exit_fd);
  EXPECT_FALSE(wait_for_exit(exit_fd, 0));
  send_signal(exit_fd, pid, SIGTERM);
  EXPECT_TRUE(wait_for_exit(exit_fd, 60'000));
  send_signal(exit_fd, pid, SIGTERM);  // harmless after the process has exited
  int status = 0;
  EXPECT_EQ(::waitpid(pid, &status, 0), pid);
  EXPECT_EQ(WTERMSIG(status), SIGTERM);
}

TEST(ProcessExit, DetectsExitOfNonChild) {
  std::array<int, 2> pipe_fds{};
  ASSERT_EQ(::pipe(pipe_fds.data()), 0);
  const pid_t parent = ::fork();
  if (parent == 0) {
    const pid_t pid = spawn_sleeper();
    (void)!::write(pipe_fds[1], &pid, sizeof pid);
    ::waitpid(pid, nullptr, 0);
    ::_exit(0);
  }
  pid_t pid = 0;
  ASSERT_EQ(::read(pipe_fds[0], &pid, sizeof pid), static_cast<ssize_t>(sizeof pid));
  const Descriptor exit_fd = open_exit_fd(pid);
  ASSERT_TRUE(exit_fd);
  EXPECT_FALSE(wait_for_exit(exit_fd, 0));
  send_signal(exit_fd, pid, SIGKILL);
  EXPECT_TRUE(wait_for_exit(exit_fd, 60'000));
  EXPECT_EQ(::waitpid(parent, nullptr, 0), parent);
  EXPECT_FALSE(open_exit_fd(pid)) << "the process should no longer exist";
  EXPECT_TRUE(errno == ESRCH || errno == ENOENT) << errno;
}

}  // namespace
}  // namespace vxs
