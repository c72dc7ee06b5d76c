// Only one instance may use a given socket, state directory, journal directory or pid file. A
// second instance must fail with an error that identifies the first.
#include <gmock/gmock.h>
#include <signal.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>

#include <cstring>
#include <filesystem>
#include <fstream>

#include "daemon/host/process/descriptor.hh"
#include "daemon/host/process/file_lock.hh"
#include "tests/daemon/shell/tiny_daemon.hh"
#include "tests/support/contents.hh"

namespace vxs::testing_shell {
namespace {

using ::testing::AllOf;
using ::testing::HasSubstr;

class SecondInstance : public TinyDaemonTest {
 protected:
  /// Starts a second instance with `arguments` and `rundir`, checks that it fails, and returns its
  /// output.
  std::string refusal(const std::vector<std::string>& arguments, const std::string& rundir) {
    auto all = arguments;
    all.insert(all.begin(), "-N");
    support::ChildProcess second = start(all, {{"XENSTORED_RUNDIR", in(rundir)}}, "second");
    EXPECT_EQ(exit_code(second), 1) << support::contents(in("second"));
    return support::contents(in("second"));
  }

  static auto names(const support::ChildProcess& holder) {
    return AllOf(HasSubstr("pid " + std::to_string(holder.pid()) + " ("), HasSubstr("tiny_daemon"));
  }
};

TEST_F(SecondInstance, SharedSocketErrorNamesHolder) {
  support::ChildProcess first = start_ready({});
  // Only the socket is shared.
  support::ChildProcess second = start(
      {"-N"}, {{"XENSTORED_RUNDIR", in("other")}, {"XENSTORED_PATH", in("run/socket")}}, "second");
  EXPECT_EQ(exit_code(second), 1);
  EXPECT_THAT(support::contents(in("second")), AllOf(HasSubstr("socket"), names(first)));
  EXPECT_TRUE(first.running());
}

TEST_F(SecondInstance, SharedStateDirectoryErrorNamesHolder) {
  support::ChildProcess first = start_ready({"--state-dir", in("s")});
  EXPECT_THAT(refusal({"--state-dir", in("s")}, "other"),
              AllOf(HasSubstr("state directory"), HasSubstr(in("s")), names(first)));
}

TEST_F(SecondInstance, SharedJournalDirectoryErrorNamesHolder) {
  support::ChildProcess first = start_ready({"--journal-dir", in("j")});
  EXPECT_THAT(refusal({"--journal-dir", in("j")}, "other"),
              AllOf(HasSubstr("journal directory"), HasSubstr(in("j")), names(first)));
}

TEST_F(SecondInstance, I8_SharedPidFileErrorNamesHolderAndKeepsFile) {
  support::ChildProcess first = start_ready({"-F", in("pid")});
  EXPECT_THAT(refusal({"-F", in("pid")}, "other"),
              AllOf(HasSubstr("pid file"), HasSubstr(in("pid")), names(first)));
  EXPECT_EQ(support::contents(in("pid")), std::to_string(first.pid()) + "\n");
}

// Regression test: the stock daemons do not lock their pid file. A refused start used to truncate
// that file, or create it if it was missing, after which the launcher would not start a daemon
// (I5).
TEST_F(SecondInstance, Bug_I8_RefusedStartDoesNotTouchUnlockedPidFile) {
  support::ChildProcess first = start_ready({});
  std::ofstream(in("pid")) << "4711\n";
  for (const char* const file : {"pid", "none"}) {
    support::ChildProcess second =
        start({"-N", "-F", in(file)},
              {{"XENSTORED_RUNDIR", in("other")}, {"XENSTORED_PATH", in("run/socket")}}, "second");
    EXPECT_EQ(exit_code(second), 1);
    EXPECT_THAT(support::contents(in("second")), AllOf(HasSubstr("socket"), names(first)));
  }
  EXPECT_EQ(support::contents(in("pid")), "4711\n");
  EXPECT_FALSE(std::filesystem::exists(in("none")));
}

TEST_F(SecondInstance, StartsIfNothingIsShared) {
  support::ChildProcess first = start_ready({"-F", in("pid")});
  support::ChildProcess second = start({"-N"}, {{"XENSTORED_RUNDIR", in("other")}}, "second");
  EXPECT_TRUE(eventually(
      [&] { return support::contents(in("second")).find("ready") != std::string::npos; }));
}

TEST_F(SecondInstance, StartsAfterFirstIsKilled) {
  support::ChildProcess first = start_ready({"-F", in("pid")});
  first.kill9();
  EXPECT_EQ(support::contents(in("pid")), std::to_string(first.pid()) + "\n");
  support::ChildProcess second = start({"-N", "-F", in("pid")}, {}, "second");
  ASSERT_TRUE(eventually(
      [&] { return support::contents(in("second")).find("ready") != std::string::npos; }));
  EXPECT_EQ(support::contents(in("pid")), std::to_string(second.pid()) + "\n");
}

// kill(1) returns long before the killed process has released its locks and sockets.
TEST_F(SecondInstance, WaitsForKilledInstanceToExit) {
  for (int round = 0; round < 5; ++round) {
    const std::string name = "round" + std::to_string(round);
    support::ChildProcess first = start(
        {"-N", "-F", in("pid")}, {{"TINY_LINGER", "1"}, {"TINY_REPORT", in(name + ".r")}}, name);
    ASSERT_TRUE(eventually([&] {
      return support::contents(in(name)).find("ready") != std::string::npos;
    })) << support::contents(in(name));
    first.signal(SIGKILL);  // do not wait for it to exit
    support::ChildProcess second = start({"-N", "-F", in("pid")}, {}, name + "-next");
    EXPECT_TRUE(eventually([&] {
      return support::contents(in(name + "-next")).find("ready") != std::string::npos;
    })) << support::contents(in(name + "-next"));
    second.kill9();
  }
}

class Directories : public TinyDaemonTest {
 protected:
  [[nodiscard]] unsigned mode_of(const std::string& name) const {
    struct stat status {};
    return ::stat(in(name).c_str(), &status) == 0 ? status.st_mode & 07777U : 0U;
  }
};

TEST_F(Directories, A3_I12_AreCreatedWithTheirModes) {
  support::ChildProcess daemon = start_ready({"-F", in("pids/deep/pid")});
  EXPECT_EQ(mode_of("run"), 0755U);
  EXPECT_EQ(mode_of("run/socket"), 0600U);
  EXPECT_EQ(mode_of("pids/deep"), 0755U);
  EXPECT_EQ(mode_of("run/state"), 0700U);
  EXPECT_EQ(mode_of("run/journal"), 0700U);
}

TEST_F(Directories, CreationErrorIncludesPath) {
  { std::ofstream(in("file")) << "x"; }
  support::ChildProcess daemon = start({"-N", "--journal-dir", in("file/journal")});
  EXPECT_EQ(exit_code(daemon), 1);
  EXPECT_THAT(output(), AllOf(HasSubstr(in("file")), HasSubstr("Not a directory")));
}

// The service manager may hold the descriptor slightly longer than the daemon that is handing over.
TEST(FileLock, Bug_ReleaseUnlocksDespiteDuplicateDescriptor) {
  const support::TempDir dir;
  const std::string path = dir.path() + "/lock";
  const auto lock = process::FileLock::acquire(path, "lock");
  ASSERT_TRUE(lock);
  const process::Descriptor kept(::dup(lock->fd()));
  EXPECT_FALSE(process::FileLock::acquire(path, "lock"));
  process::FileLock::release(lock->fd());
  EXPECT_TRUE(process::FileLock::acquire(path, "lock"));
}

}  // namespace
}  // namespace vxs::testing_shell
