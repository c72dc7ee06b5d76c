// Tests that the documented crash points match those in the binaries, and that arming a crash point
// works.
#include "tests/support/crash_points.hh"

#include <gtest/gtest.h>
#include <poll.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <filesystem>
#include <set>
#include <stdexcept>

#include "store/base/crash_point.hh"
#include "store/base/read_text.hh"
#include "tests/support/crash_point_tracer.hh"
#include "tests/support/eventually.hh"
#include "tests/support/helper_path.hh"

namespace vxs::test::preserved {
namespace {

std::string env(const char* name) { return std::getenv(name); }

TEST(CrashPoints, DocumentedListMatchesDaemonBinary) {
  std::set<std::string> in_binary, documented;
  for (const auto& [name, offsets] :
       read_crash_points(env("VXS_BUILD_DIR") + "/daemon/vxenstored")) {
    in_binary.insert(name);
  }
  for (const auto& point :
       parse_crash_point_list(env("VXS_SOURCE_DIR") + "/docs/internals/crash-points.md")) {
    EXPECT_TRUE(documented.insert(point.name).second) << point.name << " is listed twice";
  }
  EXPECT_EQ(in_binary, documented);
}

TEST(CrashPoints, DocumentedListMatchesSupervisorBinary) {
  auto points = read_crash_points(support::helper_path("test_supervisor"));
  // The supervisor's library also contains the daemon's side of the protocol.
  const std::string client =
      read_text(env("VXS_SOURCE_DIR") + "/daemon/supervisor/client/client.cc").value();
  std::erase_if(points, [&](const auto& point) {
    return client.find('"' + point.first + '"') != std::string::npos;
  });
  std::size_t found = 0;
  for (const auto& point :
       parse_crash_point_list(env("VXS_SOURCE_DIR") + "/docs/internals/crash-points.md")) {
    if (point.phase < DocumentedCrashPoint::Phase::kSupervisorServing) continue;
    EXPECT_TRUE(points.contains(point.name)) << point.name;
    ++found;
  }
  EXPECT_EQ(found, points.size());
}

[[gnu::noinline]] void pass_crash_point(volatile int& steps) {
  steps = 1;
  VXS_CRASH_POINT("test-point");
  steps = 2;
}

// Forks a child that stops itself, passes the crash point and exits with status 0. If `armed`, arms
// the point while the child is stopped. Returns the wait status.
int run_child(bool armed) {
  const pid_t child = fork();
  if (child == 0) {
    raise(SIGSTOP);
    volatile int steps = 0;
    pass_crash_point(steps);
    _exit(steps == 2 ? 0 : 1);
  }
  int status = 0;
  waitpid(child, &status, WUNTRACED);
  EXPECT_TRUE(WIFSTOPPED(status));
  if (armed) {
    const std::string self = std::filesystem::read_symlink("/proc/self/exe");
    const auto points = read_crash_points(self);
    EXPECT_TRUE(set_crash_point(child, self, points.at("test-point")));
  }
  kill(child, SIGCONT);
  waitpid(child, &status, 0);
  return status;
}

TEST(CrashPoints, UnarmedPointHasNoEffect) {
  const int status = run_child(false);
  EXPECT_TRUE(WIFEXITED(status) && WEXITSTATUS(status) == 0);
}

TEST(CrashPoints, ArmedPointRaisesSigtrap) {
  const int status = run_child(true);
  EXPECT_TRUE(WIFSIGNALED(status) && WTERMSIG(status) == SIGTRAP) << status;
}

std::vector<std::uint64_t> test_point_offsets() {
  return read_crash_points(std::filesystem::read_symlink("/proc/self/exe")).at("test-point");
}

// A child process that passes the crash point each time it receives a byte, and then replies with
// one byte. If `use_child` is set, it forks and passes the point in the new process, and replies
// 'd' if that process died of SIGTRAP. Otherwise the reply is 'w'.
struct TargetProcess {
  explicit TargetProcess(bool use_child) {
    if (pipe(command_pipe) != 0 || pipe(result_pipe) != 0) throw std::runtime_error("pipe");
    pid = fork();
    if (pid == 0) {
      (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
      run(use_child);
    }
  }
  ~TargetProcess() {
    kill(pid, SIGKILL);
    waitpid(pid, nullptr, 0);
    for (const int fd : {command_pipe[0], command_pipe[1], result_pipe[0], result_pipe[1]})
      close(fd);
  }
  [[noreturn]] void run(bool use_child) const {
    volatile int steps = 0;
    for (char byte = 0; read(command_pipe[0], &byte, 1) == 1;) {
      char result = 'w';
      if (!use_child) {
        pass_crash_point(steps);
      } else if (const pid_t child = fork(); child == 0) {
        pass_crash_point(steps);
        _exit(0);
      } else {
        int status = 0;
        waitpid(child, &status, 0);
        result = WIFSIGNALED(status) && WTERMSIG(status) == SIGTRAP ? 'd' : 'w';
      }
      (void)!write(result_pipe[1], &result, 1);
    }
    _exit(0);
  }
  void trigger() const { EXPECT_EQ(write(command_pipe[1], "g", 1), 1); }
  [[nodiscard]] bool has_result() const {
    pollfd entry{result_pipe[0], POLLIN, 0};
    return poll(&entry, 1, 0) == 1;
  }
  [[nodiscard]] char result() const {
    char byte = 0;
    return read(result_pipe[0], &byte, 1) == 1 ? byte : '?';
  }
  pid_t pid = -1;
  int command_pipe[2]{}, result_pipe[2]{};
};

void wait_until_reached(CrashPointTracer& tracer) {
  ASSERT_TRUE(support::eventually([&] { return tracer.reached(); }));
}

TEST(CrashPointTracer, StopsProcessAtPointAndDisarmsOnDetach) {
  const TargetProcess target(false);
  const std::string self = std::filesystem::read_symlink("/proc/self/exe");
  {
    CrashPointTracer tracer(target.pid, self, test_point_offsets(),
                            CrashPointTracer::Mode::kStopProcess);
    EXPECT_FALSE(tracer.reached());
    target.trigger();
    wait_until_reached(tracer);
    EXPECT_FALSE(target.has_result());
  }
  EXPECT_EQ(target.result(), 'w');
  target.trigger();
  EXPECT_EQ(target.result(), 'w');
}

TEST(CrashPointTracer, DisarmsPointThatWasNotReached) {
  const TargetProcess target(false);
  const std::string self = std::filesystem::read_symlink("/proc/self/exe");
  {
    const CrashPointTracer tracer(target.pid, self, test_point_offsets(),
                                  CrashPointTracer::Mode::kStopProcess);
  }
  target.trigger();
  EXPECT_EQ(target.result(), 'w');
}

TEST(CrashPointTracer, CrashesOnlyNextChild) {
  const TargetProcess target(true);
  const std::string self = std::filesystem::read_symlink("/proc/self/exe");
  {
    CrashPointTracer tracer(target.pid, self, test_point_offsets(),
                            CrashPointTracer::Mode::kCrashNextChild);
    target.trigger();
    wait_until_reached(tracer);
  }
  EXPECT_EQ(target.result(), 'd');
  target.trigger();
  EXPECT_EQ(target.result(), 'w');
}

}  // namespace
}  // namespace vxs::test::preserved
