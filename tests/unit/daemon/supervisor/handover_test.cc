// Tests for serialising a handover plan and for executing it.
#include "daemon/supervisor/protocol/handover.hh"

#include <fcntl.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cstdlib>
#include <filesystem>
#include <fstream>

#include "tests/support/temp_dir.hh"

namespace vxs::supervisor {
namespace {

HandoverPlan sample_plan() {
  return {.file = "/bin/sh",
          .identity = "1 2 3",
          .arguments = {"sh", "", "-c", "two words"},
          .descriptors = {"listen", "client-1"},
          .renames = {{"/a", "/b"}, {"/c", "/d"}}};
}

TEST(HandoverPlanFile, RoundTrips) {
  const auto file = write_handover_plan(sample_plan());
  ASSERT_TRUE(file.has_value());
  EXPECT_EQ(read_handover_plan(file->get()), sample_plan());
}

TEST(HandoverPlanFile, RejectsTruncatedFile) {
  const auto file = write_handover_plan(sample_plan());
  ASSERT_TRUE(file.has_value());
  off_t size = ::lseek(file->get(), 0, SEEK_END);
  while (size-- > 0) {
    ASSERT_EQ(::ftruncate(file->get(), size), 0);
    EXPECT_EQ(read_handover_plan(file->get()), std::nullopt) << size;
  }
}

TEST(HandoverPlanFile, RejectsEmbeddedNul) {
  HandoverPlan plan = sample_plan();
  plan.file.push_back('\0');
  EXPECT_FALSE(write_handover_plan(plan).has_value());
}

class HandoverExec : public testing::Test {
 protected:
  // Forks a child that executes `base_plan` with the shell command `script` as the program, and
  // returns the child's exit code. `passed_fd` is the descriptor named "fd".
  int exec_in_child(const std::string& script, const HandoverPlan& base_plan, int passed_fd) {
    const pid_t pid = ::fork();
    if (pid == 0) {
      sigset_t all;
      ::sigfillset(&all);
      ::sigprocmask(SIG_SETMASK, &all, nullptr);
      HandoverPlan plan = base_plan;
      plan.file = "/bin/sh";
      plan.arguments = {"sh", "-c", script};
      const auto error = exec_handover(
          plan, [&](const std::string& name) { return name == "fd" ? passed_fd : -1; });
      ::_exit(error.message.empty() ? 98 : 99);
    }
    int status = 0;
    ::waitpid(pid, &status, 0);
    return WEXITSTATUS(status);
  }
  support::TempDir dir_;
};

TEST_F(HandoverExec, PassesOnlyListedDescriptorsAndResetsProcessState) {
  const int passed_fd = ::open("/dev/null", O_RDONLY | O_CLOEXEC | O_NONBLOCK);
  const int other = ::open("/dev/null", O_RDONLY | O_CLOEXEC);
  ::setenv("VXENSTORED_MODE", "daemon", 1);
  const std::string script = "test -e /proc/$$/fd/" + std::to_string(passed_fd) +
                             " || exit 1; test -e /proc/$$/fd/" + std::to_string(other) +
                             " && exit 2; env | grep -q VXENSTORED_ && exit 3; "
                             "grep -q 'SigBlk:.0000000000000000' /proc/self/status || exit 4; "
                             "grep -q 'flags:.*0100000' /proc/$$/fdinfo/" +
                             std::to_string(passed_fd) + " || exit 5; exit 42";
  EXPECT_EQ(exec_in_child(script, {.descriptors = {"fd"}}, passed_fd), 42);
  ::unsetenv("VXENSTORED_MODE");
  ::close(passed_fd);
  ::close(other);
}

TEST_F(HandoverExec, RenamesFilesBeforeExec) {
  const std::string from = dir_.path() + "/from";
  std::ofstream(from) << "x";
  const std::string script =
      "test -e " + dir_.path() + "/to && ! test -e " + from + " && exit 42; exit 1";
  EXPECT_EQ(exec_in_child(script, {.renames = {{from, dir_.path() + "/to"}}}, -1), 42);
}

TEST_F(HandoverExec, FailureRestoresFilesAndDescriptorFlags) {
  const std::string from = dir_.path() + "/from";
  std::ofstream(from) << "x";
  const int passed_fd = ::open("/dev/null", O_RDONLY | O_CLOEXEC | O_NONBLOCK);
  const auto error = exec_handover({.file = dir_.path() + "/absent",
                                    .arguments = {"absent"},
                                    .descriptors = {"fd"},
                                    .renames = {{from, dir_.path() + "/to"}}},
                                   [&](const std::string&) { return passed_fd; });
  EXPECT_THAT(error.message, testing::HasSubstr("cannot run"));
  EXPECT_TRUE(std::filesystem::exists(from));
  EXPECT_EQ(::fcntl(passed_fd, F_GETFD), FD_CLOEXEC);
  EXPECT_NE(::fcntl(passed_fd, F_GETFL) & O_NONBLOCK, 0);
  ::close(passed_fd);
}

TEST_F(HandoverExec, RejectsFileReplacedAfterValidation) {
  const std::string file = dir_.path() + "/program";
  const auto identity = [&file] {
    struct stat status {};
    EXPECT_EQ(::stat(file.c_str(), &status), 0);
    return file_identity(status);
  };
  std::filesystem::copy_file("/bin/false", file);
  const std::string validated = identity();
  EXPECT_EQ(identity(), validated);
  std::filesystem::copy_file("/bin/true", file + ".new");
  std::filesystem::rename(file + ".new", file);
  const auto error = exec_handover({.file = file, .identity = validated, .arguments = {"program"}},
                                   [](const std::string&) { return -1; });
  EXPECT_THAT(error.message, testing::HasSubstr("has changed since it was validated"));
}

TEST_F(HandoverExec, FailsOnUnknownDescriptor) {
  const auto error =
      exec_handover({.file = "/bin/true", .arguments = {"true"}, .descriptors = {"fd"}},
                    [](const std::string&) { return -1; });
  EXPECT_THAT(error.message, testing::HasSubstr("cannot hand over descriptor"));
}

}  // namespace
}  // namespace vxs::supervisor
