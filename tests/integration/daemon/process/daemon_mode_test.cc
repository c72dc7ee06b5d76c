// Tests daemon mode. The foreground parent must report accurately whether the daemon started.
//
// IDs such as I5 in test names refer to docs/internals/conformance.md.
#include <fcntl.h>
#include <gmock/gmock.h>
#include <signal.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>

#include <cstddef>
#include <cstring>

#include "store/base/descriptor.hh"
#include "tests/integration/daemon/process/tiny_daemon.hh"
#include "tests/support/contents.hh"
#include "tests/support/eventually.hh"
#include "tests/support/processes.hh"

namespace vxs::testing_shell {
namespace {

using ::testing::HasSubstr;

bool can_connect(const std::string& path) {
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  std::memcpy(address.sun_path, path.data(), path.size());
  const Descriptor fd(::socket(AF_UNIX, SOCK_STREAM, 0));
  return ::connect(fd.get(), reinterpret_cast<sockaddr*>(&address), sizeof(address)) == 0;
}

class DaemonMode : public TinyDaemonTest {
 protected:
  ~DaemonMode() override {
    // The background daemon is not a child of this process, so find it through its pid file.
    const int pid = background_pid();
    if (pid > 0) {
      ::kill(pid, SIGTERM);
      eventually([&] { return support::has_exited(pid); });
    }
  }

  [[nodiscard]] int background_pid() const {
    return std::atoi(support::contents(temp_path("pid")).c_str());
  }

  /// Returns the value of `key` in the report file, which the daemon writes after it signals
  /// readiness.
  std::string reported(const std::string& key) {
    EXPECT_TRUE(eventually(
        [&] { return support::contents(temp_path("report")).find("end=1") != std::string::npos; }));
    const std::string text = "\n" + support::contents(temp_path("report"));
    const std::size_t pos = text.find("\n" + key + "=");
    if (pos == std::string::npos) return "(none)";
    const std::size_t begin = pos + key.size() + 2;
    return text.substr(begin, text.find('\n', begin) - begin);
  }

  std::map<std::string, std::string> with_report() {
    return {{"TINY_REPORT", temp_path("report")}};
  }
};

TEST_F(DaemonMode, I5_ParentExitsWhenSocketAndPidFileAreReady) {
  auto env = with_report();
  env["TINY_SLOW"] = "300";
  const auto before = std::chrono::steady_clock::now();
  support::ChildProcess parent = start({"-F", temp_path("pid")}, env);
  EXPECT_EQ(exit_code(parent), 0) << output();
  // Do not wait here: launch-xenstore reads the pid file immediately.
  const std::string pid = support::contents(temp_path("pid"));
  EXPECT_TRUE(can_connect(temp_path("run/socket")));
  EXPECT_GE(std::chrono::steady_clock::now() - before, std::chrono::milliseconds(300));
  EXPECT_EQ(pid, reported("pid") + "\n");
  EXPECT_NE(parent.pid(), std::atoi(pid.c_str()));
}

TEST_F(DaemonMode, I8_DetachesFromParentEnvironment) {
  support::ChildProcess parent = start({"-F", temp_path("pid")}, with_report());
  ASSERT_EQ(exit_code(parent), 0) << output();
  EXPECT_NE(reported("sid"), std::to_string(::getsid(0)));
  // Not a session leader, so the daemon cannot acquire a controlling terminal.
  EXPECT_NE(reported("sid"), reported("pid"));
  EXPECT_EQ(reported("cwd"), "/");
  EXPECT_EQ(reported("umask"), std::to_string(0077));
  EXPECT_EQ(reported("fd0"), "/dev/null");
  EXPECT_EQ(reported("fd1"), "/dev/null");
  EXPECT_EQ(reported("fd2"), "/dev/null");
}

TEST_F(DaemonMode, I8_PidFileIsPrivateAndRemovedOnCleanShutdown) {
  support::ChildProcess parent = start({"-F", temp_path("pid")});
  ASSERT_EQ(exit_code(parent), 0) << output();
  struct stat status {};
  ASSERT_EQ(::stat(temp_path("pid").c_str(), &status), 0);
  EXPECT_EQ(status.st_mode & 07777U, 0600U);
  ::kill(background_pid(), SIGTERM);
  EXPECT_TRUE(eventually([&] { return ::access(temp_path("pid").c_str(), F_OK) != 0; }));
}

TEST_F(DaemonMode, I5_ParentPrintsDaemonErrorAndExitsWithOne) {
  support::ChildProcess parent =
      start({"-F", temp_path("pid")}, {{"TINY_FAIL", "the journal is damaged"}});
  EXPECT_EQ(exit_code(parent), 1);
  EXPECT_EQ(output(), "vxenstored: the journal is damaged\n");
}

TEST_F(DaemonMode, I5_ParentReportsFatalSignal) {
  support::ChildProcess parent = start({"-F", temp_path("pid")}, {{"TINY_SIGNAL", "9"}});
  EXPECT_EQ(exit_code(parent), 1);
  EXPECT_THAT(output(), HasSubstr("killed by signal 9 during start-up"));
}

TEST_F(DaemonMode, I5_ParentReportsSecondInstanceFailure) {
  support::ChildProcess first = start({"-F", temp_path("pid")});
  ASSERT_EQ(exit_code(first), 0) << output();
  support::ChildProcess second = start({"-F", temp_path("pid")}, {}, "second");
  EXPECT_EQ(exit_code(second), 1);
  EXPECT_THAT(support::contents(temp_path("second")),
              HasSubstr("pid " + std::to_string(background_pid())));
}

TEST_F(DaemonMode, ForegroundModeDoesNotFork) {
  support::ChildProcess daemon = start({"-N", "-F", temp_path("pid")}, with_report());
  EXPECT_EQ(reported("pid"), std::to_string(daemon.pid()));
  EXPECT_EQ(background_pid(), daemon.pid());
  EXPECT_EQ(reported("umask"), std::to_string(0077));
}

/// Receives what the daemon sends to NOTIFY_SOCKET.
class NotifySocket {
 public:
  explicit NotifySocket(const std::string& name)
      : socket_(::socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0)) {
    sockaddr_un address{};
    address.sun_family = AF_UNIX;
    std::memcpy(address.sun_path, name.data(), name.size());
    if (name.front() == '@') address.sun_path[0] = '\0';
    const auto size = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + name.size());
    const timeval timeout{.tv_sec = support::kDefaultTimeout.count() / 1000, .tv_usec = 0};
    ::setsockopt(socket_.get(), SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof(timeout));
    EXPECT_EQ(::bind(socket_.get(), reinterpret_cast<sockaddr*>(&address), size), 0);
  }

  std::string receive() {
    char buffer[256];
    const ssize_t received = ::recv(socket_.get(), buffer, sizeof(buffer), 0);
    return received < 0 ? "(nothing)" : std::string(buffer, static_cast<std::size_t>(received));
  }

 private:
  Descriptor socket_;
};

TEST_F(DaemonMode, I6_SendsReadyAndUnsetsNotifySocket) {
  NotifySocket notify(temp_path("notify"));
  auto env = with_report();
  env["NOTIFY_SOCKET"] = temp_path("notify");
  support::ChildProcess parent = start({"-F", temp_path("pid")}, env);
  EXPECT_EQ(notify.receive(), "READY=1");
  EXPECT_EQ(exit_code(parent), 0);
  EXPECT_EQ(reported("notify"), "unset");
}

TEST_F(DaemonMode, I6_SendsReadyToAbstractNotifySocket) {
  const std::string name = "@vxs-shell-test-" + std::to_string(::getpid());
  NotifySocket notify(name);
  auto env = with_report();
  env["NOTIFY_SOCKET"] = name;
  support::ChildProcess daemon = start({"-N"}, env);
  EXPECT_EQ(notify.receive(), "READY=1");
  EXPECT_EQ(reported("notify"), "unset");
}

TEST_F(DaemonMode, I6_MissingNotifySocketIsNotFatal) {
  auto env = with_report();
  env["NOTIFY_SOCKET"] = temp_path("missing");
  support::ChildProcess daemon = start({"-N"}, env);
  EXPECT_TRUE(eventually([&] { return can_connect(temp_path("run/socket")); }));
  EXPECT_TRUE(eventually([&] { return output().find("cannot notify") != std::string::npos; }));
}

}  // namespace
}  // namespace vxs::testing_shell
