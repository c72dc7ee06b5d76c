#include "store/base/subprocess.hh"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <poll.h>
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <chrono>
#include <cstdlib>
#include <optional>
#include <string>
#include <thread>
#include <utility>

#include "store/base/process_exit.hh"

namespace vxs {
namespace {

using namespace std::chrono_literals;

Subprocess::Options shell_script(const std::string& script) {
  return {.arguments = {"sh", "-c", script}};
}

Subprocess start_sleeper() { return Subprocess::start({.arguments = {"sleep", "600"}}).value(); }

/// Closes the write end and returns the contents of the pipe.
std::string drain(Pipe& pipe) {
  pipe.write_end.reset();
  std::array<char, 256> text{};
  std::string result;
  for (ssize_t size = 0; (size = ::read(pipe.read_end.get(), text.data(), text.size())) > 0;) {
    result.append(text.data(), static_cast<std::size_t>(size));
  }
  return result;
}

TEST(Subprocess, CapturesOutputLargerThanPipeAndExitStatus) {
  const auto output = capture_output(shell_script("head -c 200000 /dev/zero; exit 3")).value();
  EXPECT_EQ(output.text.size(), 200000U);
  EXPECT_EQ(shell_status(output.wait_status), 3);
}

TEST(Subprocess, ReportsExecFailureAndLeavesNoZombie) {
  const auto child = Subprocess::start({.arguments = {"vxs-no-such-program"}});
  ASSERT_FALSE(child);
  EXPECT_EQ(child.error().code, ENOENT);
  EXPECT_EQ(child.error().message, "cannot run vxs-no-such-program: No such file or directory");
  EXPECT_EQ(::waitpid(-1, nullptr, WNOHANG), -1);
}

TEST(Subprocess, ChildPrintsExecFailureIfPrefixIsSet) {
  Pipe errors = make_pipe().value();
  auto child = Subprocess::start({.arguments = {"/dev/null"},
                                  .descriptors = {{STDERR_FILENO, errors.write_end.get()}},
                                  .exec_failure_prefix = "test: "});
  EXPECT_EQ(shell_status(child.value().wait()), 127);
  EXPECT_EQ(drain(errors), "test: /dev/null: Permission denied\n");
}

TEST(Subprocess, ReportsExecFailureWhicheverDescriptorsAreMapped) {
  Subprocess::Options options{.arguments = {"/nonexistent"}};
  for (int fd = 3; fd < 32; ++fd) options.descriptors[fd] = STDERR_FILENO;
  EXPECT_FALSE(Subprocess::start(options));
}

TEST(Subprocess, ExecutesDescriptorInPreferenceToPath) {
  const Descriptor shell(::open("/bin/sh", O_PATH | O_CLOEXEC));
  const auto output = capture_output({.arguments = {"renamed", "-c", "echo $0"},
                                      .program = "/nonexistent",
                                      .program_fd = shell.get()});
  EXPECT_EQ(output.value().text, "renamed\n");
}

TEST(Subprocess, InheritsReplacesAndRemovesVariables) {
  for (const char* name : {"VXS_KEPT", "VXS_REPLACED", "VXS_REMOVED"}) ::setenv(name, "old", 1);
  auto options = shell_script("echo $VXS_KEPT $VXS_REPLACED ${VXS_REMOVED-unset}");
  options.environment = {{"VXS_REPLACED", "new"}, {"VXS_REMOVED", std::nullopt}};
  EXPECT_EQ(capture_output(options).value().text, "old new unset\n");
}

TEST(Subprocess, SwapsAndPassesOnCloseOnExecDescriptors) {
  std::array pipes{make_pipe().value(), make_pipe().value(), make_pipe().value()};
  const int a = pipes[0].write_end.get(), b = pipes[1].write_end.get();
  const int c = pipes[2].write_end.get();
  auto options = shell_script("echo a >/dev/fd/$1; echo b >/dev/fd/$2; echo c >/dev/fd/$3");
  options.arguments.insert(options.arguments.end(),
                           {"sh", std::to_string(a), std::to_string(b), std::to_string(c)});
  options.descriptors = {{a, b}, {b, a}, {c, c}};
  EXPECT_EQ(Subprocess::start(options).value().wait(), 0);
  EXPECT_EQ(drain(pipes[0]), "b\n");
  EXPECT_EQ(drain(pipes[1]), "a\n");
  EXPECT_EQ(drain(pipes[2]), "c\n");
}

TEST(Subprocess, ChildDoesNotInheritBlockedOrIgnoredSignals) {
  sigset_t blocked, old_mask;
  ::sigemptyset(&blocked);
  ::sigaddset(&blocked, SIGUSR1);
  ::pthread_sigmask(SIG_BLOCK, &blocked, &old_mask);
  const auto old_handler = ::signal(SIGUSR1, SIG_IGN);
  Subprocess child = start_sleeper();
  EXPECT_EQ(::signal(SIGUSR1, old_handler), SIG_IGN);
  ::pthread_sigmask(SIG_SETMASK, &old_mask, &blocked);
  EXPECT_TRUE(::sigismember(&blocked, SIGUSR1));
  EXPECT_FALSE(::sigismember(&blocked, SIGTERM));
  child.signal(SIGUSR1);
  EXPECT_EQ(shell_status(child.wait_for(60s).value()), 128 + SIGUSR1);
}

TEST(Subprocess, StartsNewSession) {
  const auto child = Subprocess::start({.arguments = {"sleep", "600"}, .new_session = true});
  EXPECT_EQ(::getsid(child.value().pid()), child->pid());
}

TEST(Subprocess, ChildIsSignalledWhenStartingThreadExits) {
  std::optional<Subprocess> child;
  std::thread([&] {
    child =
        Subprocess::start({.arguments = {"sleep", "600"}, .parent_death_signal = SIGTERM}).value();
  }).join();
  EXPECT_EQ(shell_status(child->wait_for(60s).value()), 128 + SIGTERM);
}

TEST(Subprocess, ExitDescriptorBecomesReadableAndStatusIsKept) {
  Subprocess child = start_sleeper();
  pollfd exited{.fd = child.exit_fd(), .events = POLLIN, .revents = 0};
  EXPECT_EQ(child.wait_for(2ms), std::nullopt);
  EXPECT_EQ(::poll(&exited, 1, 0), 0);
  child.signal(SIGKILL);
  EXPECT_EQ(::poll(&exited, 1, 60'000), 1);
  const std::optional<int> status = child.wait_for(0ms);
  ASSERT_TRUE(status);
  EXPECT_EQ(shell_status(*status), 128 + SIGKILL);
  EXPECT_EQ(child.wait(), *status);
}

TEST(Subprocess, AssignmentAndDestructionKillAndReap) {
  pid_t second = 0;
  {
    Subprocess child = start_sleeper();
    const pid_t first = child.pid();
    child = start_sleeper();
    second = child.pid();
    EXPECT_EQ(::kill(first, 0), -1);
    EXPECT_EQ(::kill(second, 0), 0);
  }
  EXPECT_EQ(::kill(second, 0), -1);
}

TEST(Subprocess, ReleasedChildKeepsRunning) {
  const pid_t pid = start_sleeper().release();
  ASSERT_EQ(::kill(pid, SIGTERM), 0);
  EXPECT_EQ(shell_status(reap_child(pid).value()), 128 + SIGTERM);
  EXPECT_EQ(reap_child(pid), std::nullopt);
}

}  // namespace
}  // namespace vxs
