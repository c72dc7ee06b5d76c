// Tests the detection of process exit. These tests also run under old_kernel, which simulates an
// older kernel.
#include "daemon/host/process/process_end.hh"

#include <gtest/gtest.h>
#include <poll.h>
#include <signal.h>
#include <sys/wait.h>

#include <array>
#include <cerrno>

namespace vxs::process {
namespace {

pid_t sleeper() {
  const pid_t pid = ::fork();
  if (pid == 0) {
    for (;;) ::pause();
  }
  return pid;
}

bool ended(const Descriptor& end, int patience_ms) {
  pollfd watched{.fd = end.get(), .events = POLLIN, .revents = 0};
  return ::poll(&watched, 1, patience_ms) == 1;
}

TEST(ProcessEnd, DetectsChildExitWithoutReapingIt) {
  const pid_t pid = sleeper();
  const Descriptor end = end_of(pid);
  ASSERT_TRUE(end);
  EXPECT_FALSE(ended(end, 0));
  send_signal(end, pid, SIGTERM);
  EXPECT_TRUE(ended(end, 60'000));
  send_signal(end, pid, SIGTERM);  // harmless after the process has exited
  int status = 0;
  EXPECT_EQ(::waitpid(pid, &status, 0), pid);
  EXPECT_EQ(WTERMSIG(status), SIGTERM);
}

TEST(ProcessEnd, DetectsExitOfNonChild) {
  std::array<int, 2> ends{};
  ASSERT_EQ(::pipe(ends.data()), 0);
  const pid_t parent = ::fork();
  if (parent == 0) {
    const pid_t pid = sleeper();
    (void)!::write(ends[1], &pid, sizeof pid);
    ::waitpid(pid, nullptr, 0);
    ::_exit(0);
  }
  pid_t pid = 0;
  ASSERT_EQ(::read(ends[0], &pid, sizeof pid), static_cast<ssize_t>(sizeof pid));
  const Descriptor end = end_of(pid);
  ASSERT_TRUE(end);
  EXPECT_FALSE(ended(end, 0));
  send_signal(end, pid, SIGKILL);
  EXPECT_TRUE(ended(end, 60'000));
  EXPECT_EQ(::waitpid(parent, nullptr, 0), parent);
  EXPECT_FALSE(end_of(pid)) << "the process should no longer exist";
  EXPECT_TRUE(errno == ESRCH || errno == ENOENT) << errno;
}

}  // namespace
}  // namespace vxs::process
