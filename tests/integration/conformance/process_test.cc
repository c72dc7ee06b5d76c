// End-to-end tests for options, daemon mode, signals and files (conformance chapter I). The unit
// tests for this code are in tests/unit/daemon/config. IDs in test names refer to
// docs/internals/conformance.md.
#include <fcntl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include <cstring>

#include "tests/integration/conformance/fixture.hh"
#include "tests/support/contents.hh"
#include "tests/support/daemon_ready.hh"
#include "tests/support/eventually.hh"
#include "tests/support/processes.hh"
#include "tests/support/temp_dir.hh"

namespace vxs::conformance {
namespace {

using std::chrono::seconds;

using support::contents;

VxenstoredProcess start_daemon(std::vector<std::string> args) {
  return VxenstoredProcess({.args = std::move(args), .parent_dir = "/dev/shm"});
}

TEST(DaemonProcess, I1_QuotaOptionsAppearInControlQuota) {
  auto daemon = start_daemon({"-E", "11", "-S", "12", "-W", "13", "-t", "14", "-A", "15", "-M",
                              "1600", "-Q", "transaction-nodes=17", "-q", "memory=18"});
  Client client(daemon.socket_path());
  const std::string text = client.control({"quota"});
  for (const char* line :
       {"nodes            :       11", "node-size        :       12", "watches          :       13",
        "transactions     :       14", "node-permissions :       15", "path-max         :     1600",
        "transaction-nodes:       17"}) {
    EXPECT_THAT(text, HasSubstr(line));
  }
  EXPECT_THAT(client.control({"quota-soft"}), HasSubstr("      18"));
}

TEST(DaemonProcess, I1_I10_TraceFileAndTraceControl) {
  const TempDir dir("/dev/shm");
  const std::string file = dir.path() + "/trace";
  auto daemon = start_daemon({"-T", file, "--trace-control=-obj"});
  Client client(daemon.socket_path());
  ASSERT_EQ(client.write("/traced", "value"), kOk);
  // This round trip ensures that the previous reply has been traced.
  ASSERT_EQ(client.read("/traced"), "value");
  EXPECT_TRUE(contents(file).starts_with("\n***\n")) << contents(file).substr(0, 20);
  EXPECT_THAT(contents(file), HasSubstr("WRITE (/traced value)"));
  EXPECT_THAT(contents(file), HasSubstr(" WRITE (OK )"));
  EXPECT_THAT(contents(file), testing::Not(HasSubstr("obj:")));
}

TEST(DaemonProcess, I2_RemovedOptionsWarnAndAreIgnored) {
  auto daemon = start_daemon({"-D", "-P", "-R", "-I", "off", "-V"});
  Client client(daemon.socket_path());
  EXPECT_EQ(client.list("/tool"), "xenstored");
  EXPECT_TRUE(eventually([&] { return daemon.output().find("-P") != std::string::npos; }));
}

TEST(DaemonProcess, I9_SighupReopensTraceFile) {
  const TempDir dir("/dev/shm");
  const std::string file = dir.path() + "/trace";
  auto daemon = start_daemon({"-T", file});
  Client client(daemon.socket_path());
  ASSERT_EQ(rename(file.c_str(), (file + ".1").c_str()), 0);
  daemon.supervisor().signal(SIGHUP);
  EXPECT_TRUE(eventually([&] { return access(file.c_str(), F_OK) == 0; }));
  ASSERT_EQ(client.write("/after", "rotation"), kOk);
  EXPECT_THAT(contents(file), HasSubstr("/after rotation"));
  EXPECT_THAT(contents(file + ".1"), testing::Not(HasSubstr("/after rotation")));
}

TEST(DaemonProcess, I9_SigtermExitsCleanlyAndPreservesTree) {
  auto daemon = start_daemon({});
  {
    Client client(daemon.socket_path());
    ASSERT_EQ(client.write("/node", "v"), kOk);
  }
  EXPECT_EQ(daemon.terminate(), 0);
  EXPECT_NE(access((daemon.dir() + "/pid").c_str(), F_OK), 0) << "the PID file must be removed";
  daemon.restart();
  EXPECT_EQ(Client(daemon.socket_path()).read("/node"), "v");
}

TEST(DaemonProcess, Bug_I9_UserSignalsDoNotTerminateDaemon) {
  auto daemon = start_daemon({});
  Client client(daemon.socket_path());
  for (const int signal_number : {SIGUSR1, SIGUSR2}) daemon.supervisor().signal(signal_number);
  EXPECT_TRUE(eventually([&] { return daemon.output().find("vxs export") != std::string::npos; }));
  EXPECT_EQ(client.list("/tool"), "xenstored");
}

TEST(DaemonProcess, I9_ClientDisconnectDoesNotRaiseSigpipe) {
  auto daemon = start_daemon({});
  for (int i = 0; i < 20; ++i) {
    Client client(daemon.socket_path());
    std::string reads;
    for (std::uint32_t r = 0; r < 50; ++r) reads += encode({kRead, r, 0, zstrings({"/tool"})});
    client.send_bytes(reads);
  }
  EXPECT_EQ(Client(daemon.socket_path()).list("/tool"), "xenstored");
}

TEST(DaemonProcess, I6_I7_NotifiesReadyOnceRootIsReadable) {
  const TempDir dir("/dev/shm");
  const int receiver = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  const std::string path = dir.path() + "/notify";
  std::memcpy(address.sun_path, path.c_str(), path.size());
  ASSERT_EQ(bind(receiver, reinterpret_cast<const sockaddr*>(&address), sizeof address), 0);
  ChildProcess daemon({.argv = {required_env("VXS_BUILD_DIR") + "/daemon/vxenstored", "--no-fork",
                                "--xen", "off", "--pid-file", dir.path() + "/pid"},
                       .env = {{"XENSTORED_RUNDIR", dir.path()}, {"NOTIFY_SOCKET", path}},
                       .unset = {"XENSTORED_PATH"},
                       .output = dir.path() + "/output",
                       .is_group = true});
  const timeval timeout{.tv_sec = 60, .tv_usec = 0};
  setsockopt(receiver, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout);
  char text[256];
  const ssize_t length = recv(receiver, text, sizeof text, 0);
  close(receiver);
  ASSERT_GT(length, 0);
  EXPECT_THAT(std::string(text, static_cast<std::size_t>(length)), HasSubstr("READY=1"));
  EXPECT_EQ(Client(dir.path() + "/socket").read("/"), "");
  EXPECT_EQ(contents(dir.path() + "/pid"), std::to_string(daemon.pid()) + "\n");
}

TEST(DaemonProcess, I5_I8_DaemonModeIsReadyWhenParentExits) {
  const TempDir dir("/dev/shm");
  ChildProcess parent({.argv = {required_env("VXS_BUILD_DIR") + "/daemon/vxenstored", "--xen",
                                "off", "--pid-file", dir.path() + "/pid"},
                       .env = {{"XENSTORED_RUNDIR", dir.path()}},
                       .unset = {"XENSTORED_PATH", "NOTIFY_SOCKET"},
                       .output = dir.path() + "/output"});
  ASSERT_EQ(parent.wait(kDefaultTimeout), 0) << contents(dir.path() + "/output");
  const pid_t pid = std::stoi(contents(dir.path() + "/pid"));
  EXPECT_EQ(Client(dir.path() + "/socket").read("/"), "");
  struct stat file_stat {};
  ASSERT_EQ(stat((dir.path() + "/pid").c_str(), &file_stat), 0);
  EXPECT_EQ(file_stat.st_mode & 07777, 0600U);
  EXPECT_NE(getsid(pid), getsid(0)) << "the daemon must start a new session";
  ASSERT_EQ(kill(pid, SIGTERM), 0);
  EXPECT_TRUE(eventually([&] { return support::has_exited(pid); }));
}

TEST(DaemonProcess, I12_A1_XenstoredPathOverridesSocketPath) {
  const TempDir dir("/dev/shm");
  const std::string socket_path = dir.path() + "/alternate";
  ChildProcess daemon(
      {.argv = {required_env("VXS_BUILD_DIR") + "/daemon/vxenstored", "--no-fork", "--xen", "off"},
       .env = {{"XENSTORED_RUNDIR", dir.path()}, {"XENSTORED_PATH", socket_path}},
       .unset = {"NOTIFY_SOCKET"},
       .output = dir.path() + "/output",
       .is_group = true});
  wait_for_daemon_ready(daemon, socket_path, dir.path() + "/output", kDefaultTimeout);
  EXPECT_NE(access((dir.path() + "/socket").c_str(), F_OK), 0);
}

TEST(DaemonProcess, I12_StateDirectoriesAreOwnerOnly) {
  auto daemon = start_daemon({});
  Client client(daemon.socket_path());
  ASSERT_EQ(client.write("/a", "v"), kOk);
  // The history directory is created asynchronously.
  EXPECT_TRUE(eventually([&] { return access(daemon.history_dir().c_str(), F_OK) == 0; }));
  for (const auto& path : {daemon.history_dir(), daemon.journal_dir()}) {
    struct stat file_stat {};
    ASSERT_EQ(stat(path.c_str(), &file_stat), 0) << path;
    EXPECT_EQ(file_stat.st_mode & 077, 0U) << path;
  }
}

}  // namespace
}  // namespace vxs::conformance
