// Only one instance may use a given socket, state directory, journal directory or pid file. A
// second instance must fail with an error that identifies the first.
//
// IDs such as I8 in test names refer to docs/internals/conformance.md.
#include <gmock/gmock.h>
#include <signal.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>

#include <cstring>
#include <filesystem>
#include <fstream>

#include "daemon/process/file_lock.hh"
#include "store/base/descriptor.hh"
#include "tests/integration/daemon/process/tiny_daemon.hh"
#include "tests/support/contents.hh"

namespace vxs::testing_shell {
namespace {

using ::testing::AllOf;
using ::testing::HasSubstr;

class SecondInstance : public TinyDaemonTest {
 protected:
  /// Starts a second instance with `arguments` and `rundir`, checks that it fails, and returns its
  /// output.
  std::string os_error(const std::vector<std::string>& arguments, const std::string& rundir) {
    auto all_arguments = arguments;
    all_arguments.insert(all_arguments.begin(), "-N");
    support::ChildProcess second =
        start(all_arguments, {{"XENSTORED_RUNDIR", temp_path(rundir)}}, "second");
    EXPECT_EQ(exit_code(second), 1) << support::contents(temp_path("second"));
    return support::contents(temp_path("second"));
  }

  static auto names_process(const support::ChildProcess& holder) {
    return AllOf(HasSubstr("pid " + std::to_string(holder.pid()) + " ("), HasSubstr("tiny_daemon"));
  }
};

TEST_F(SecondInstance, SharedSocketErrorNamesHolder) {
  support::ChildProcess first = start_ready({});
  // Only the socket is shared.
  support::ChildProcess second =
      start({"-N"},
            {{"XENSTORED_RUNDIR", temp_path("other")}, {"XENSTORED_PATH", temp_path("run/socket")}},
            "second");
  EXPECT_EQ(exit_code(second), 1);
  EXPECT_THAT(support::contents(temp_path("second")),
              AllOf(HasSubstr("socket"), names_process(first)));
  EXPECT_TRUE(first.running());
}

TEST_F(SecondInstance, SharedStateDirectoryErrorNamesHolder) {
  support::ChildProcess first = start_ready({"--state-dir", temp_path("s")});
  EXPECT_THAT(os_error({"--state-dir", temp_path("s")}, "other"),
              AllOf(HasSubstr("state directory"), HasSubstr(temp_path("s")), names_process(first)));
}

TEST_F(SecondInstance, SharedJournalDirectoryErrorNamesHolder) {
  support::ChildProcess first = start_ready({"--journal-dir", temp_path("j")});
  EXPECT_THAT(
      os_error({"--journal-dir", temp_path("j")}, "other"),
      AllOf(HasSubstr("journal directory"), HasSubstr(temp_path("j")), names_process(first)));
}

TEST_F(SecondInstance, I8_SharedPidFileErrorNamesHolderAndKeepsFile) {
  support::ChildProcess first = start_ready({"-F", temp_path("pid")});
  EXPECT_THAT(os_error({"-F", temp_path("pid")}, "other"),
              AllOf(HasSubstr("pid file"), HasSubstr(temp_path("pid")), names_process(first)));
  EXPECT_EQ(support::contents(temp_path("pid")), std::to_string(first.pid()) + "\n");
}

// Regression test: the stock daemons do not lock their pid file. A refused start used to truncate
// that file, or create it if it was missing, after which the launcher would not start a daemon
// (I5).
TEST_F(SecondInstance, Bug_I8_RefusedStartDoesNotTouchUnlockedPidFile) {
  support::ChildProcess first = start_ready({});
  std::ofstream(temp_path("pid")) << "4711\n";
  for (const char* const file : {"pid", "none"}) {
    support::ChildProcess second = start(
        {"-N", "-F", temp_path(file)},
        {{"XENSTORED_RUNDIR", temp_path("other")}, {"XENSTORED_PATH", temp_path("run/socket")}},
        "second");
    EXPECT_EQ(exit_code(second), 1);
    EXPECT_THAT(support::contents(temp_path("second")),
                AllOf(HasSubstr("socket"), names_process(first)));
  }
  EXPECT_EQ(support::contents(temp_path("pid")), "4711\n");
  EXPECT_FALSE(std::filesystem::exists(temp_path("none")));
}

TEST_F(SecondInstance, StartsIfNothingIsShared) {
  support::ChildProcess first = start_ready({"-F", temp_path("pid")});
  support::ChildProcess second =
      start({"-N"}, {{"XENSTORED_RUNDIR", temp_path("other")}}, "second");
  EXPECT_TRUE(eventually(
      [&] { return support::contents(temp_path("second")).find("ready") != std::string::npos; }));
}

TEST_F(SecondInstance, StartsAfterFirstIsKilled) {
  support::ChildProcess first = start_ready({"-F", temp_path("pid")});
  first.kill9();
  EXPECT_EQ(support::contents(temp_path("pid")), std::to_string(first.pid()) + "\n");
  support::ChildProcess second = start({"-N", "-F", temp_path("pid")}, {}, "second");
  ASSERT_TRUE(eventually(
      [&] { return support::contents(temp_path("second")).find("ready") != std::string::npos; }));
  EXPECT_EQ(support::contents(temp_path("pid")), std::to_string(second.pid()) + "\n");
}

// kill(1) returns long before the killed process has released its locks and sockets.
TEST_F(SecondInstance, WaitsForKilledInstanceToExit) {
  for (int round = 0; round < 5; ++round) {
    const std::string name = "round" + std::to_string(round);
    support::ChildProcess first =
        start({"-N", "-F", temp_path("pid")},
              {{"TINY_LINGER", "1"}, {"TINY_REPORT", temp_path(name + ".r")}}, name);
    ASSERT_TRUE(eventually([&] {
      return support::contents(temp_path(name)).find("ready") != std::string::npos;
    })) << support::contents(temp_path(name));
    first.signal(SIGKILL);  // do not wait for it to exit
    support::ChildProcess second = start({"-N", "-F", temp_path("pid")}, {}, name + "-next");
    EXPECT_TRUE(eventually([&] {
      return support::contents(temp_path(name + "-next")).find("ready") != std::string::npos;
    })) << support::contents(temp_path(name + "-next"));
    second.kill9();
  }
}

class Directories : public TinyDaemonTest {
 protected:
  [[nodiscard]] unsigned file_mode(const std::string& name) const {
    struct stat status {};
    return ::stat(temp_path(name).c_str(), &status) == 0 ? status.st_mode & 07777U : 0U;
  }
};

TEST_F(Directories, A3_I12_AreCreatedWithTheirModes) {
  support::ChildProcess daemon = start_ready({"-F", temp_path("pids/deep/pid")});
  EXPECT_EQ(file_mode("run"), 0755U);
  EXPECT_EQ(file_mode("run/socket"), 0600U);
  EXPECT_EQ(file_mode("pids/deep"), 0755U);
  EXPECT_EQ(file_mode("run/state"), 0711U);
  EXPECT_EQ(file_mode("run/.vxenstored/journal"), 0700U);
}

TEST_F(Directories, CreationErrorIncludesPath) {
  { std::ofstream(temp_path("file")) << "x"; }
  support::ChildProcess daemon = start({"-N", "--journal-dir", temp_path("file/journal")});
  EXPECT_EQ(exit_code(daemon), 1);
  EXPECT_THAT(output(), AllOf(HasSubstr(temp_path("file")), HasSubstr("Not a directory")));
}

// During a handover, the service manager may still hold a duplicate of the lock descriptor after
// the daemon has released the lock.
TEST(FileLock, Bug_ReleaseUnlocksDespiteDuplicateDescriptor) {
  const support::TempDir dir;
  const std::string path = dir.path() + "/lock";
  const auto lock = process::FileLock::acquire(path, "lock");
  ASSERT_TRUE(lock);
  const Descriptor duplicate(::dup(lock->fd()));
  EXPECT_FALSE(process::FileLock::acquire(path, "lock"));
  process::FileLock::release(lock->fd());
  EXPECT_TRUE(process::FileLock::acquire(path, "lock"));
}

}  // namespace
}  // namespace vxs::testing_shell
