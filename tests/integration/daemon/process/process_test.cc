// Tests for the parts of daemon start-up that can run inside the test process.
//
// IDs such as A3 in test names refer to docs/internals/conformance.md.
#include <fcntl.h>
#include <gmock/gmock.h>
#include <linux/sched.h>
#include <pthread.h>
#include <signal.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <sys/wait.h>

#include <cerrno>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <thread>

#include "daemon/process/directories.hh"
#include "daemon/process/file_lock.hh"
#include "daemon/process/listen_socket.hh"
#include "daemon/process/lock_holder.hh"
#include "daemon/process/signals.hh"
#include "daemon/process/xen_probe.hh"
#include "tests/support/eventually.hh"
#include "tests/support/prerequisites.hh"
#include "tests/support/temp_dir.hh"

namespace vxs::process {
namespace {

using ::testing::HasSubstr;

sockaddr_un unix_address(const std::string& path) {
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  std::memcpy(address.sun_path, path.data(), path.size());
  return address;
}

/// Binds a socket to `path` directly, as another program such as C xenstored would.
Descriptor bind_socket(const std::string& path, int type = SOCK_STREAM) {
  Descriptor fd(::socket(AF_UNIX, type | SOCK_CLOEXEC, 0));
  const sockaddr_un address = unix_address(path);
  EXPECT_EQ(::bind(fd.get(), reinterpret_cast<const sockaddr*>(&address), sizeof(address)), 0);
  return fd;
}

class Listen : public ::testing::Test {
 protected:
  support::TempDir dir_;
  std::string path_ = dir_.path() + "/socket";
};

TEST_F(Listen, A3_SocketIsPrivateListeningAndNonBlocking) {
  const mode_t before = ::umask(0);
  const auto socket = ListenSocket::open(path_);
  EXPECT_EQ(::umask(before), 0U);  // the umask is unchanged
  ASSERT_TRUE(socket.has_value()) << socket.error().message;
  struct stat status {};
  ASSERT_EQ(::stat(path_.c_str(), &status), 0);
  EXPECT_TRUE(S_ISSOCK(status.st_mode));
  EXPECT_EQ(status.st_mode & 07777U, 0600U);
  int listening = 0;
  socklen_t size = sizeof(listening);
  ::getsockopt(socket->fd(), SOL_SOCKET, SO_ACCEPTCONN, &listening, &size);
  EXPECT_EQ(listening, 1);
  EXPECT_NE(::fcntl(socket->fd(), F_GETFL) & O_NONBLOCK, 0);
  EXPECT_NE(::fcntl(socket->fd(), F_GETFD) & FD_CLOEXEC, 0);
}

TEST_F(Listen, A3_BacklogHoldsAtLeast128Clients) {
  const auto socket = ListenSocket::open(path_);
  ASSERT_TRUE(socket.has_value());
  const sockaddr_un address = unix_address(path_);
  std::vector<Descriptor> clients;
  for (int i = 0; i < 129; ++i) {
    clients.emplace_back(::socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
    ASSERT_EQ(::connect(clients.back().get(), reinterpret_cast<const sockaddr*>(&address),
                        sizeof(address)),
              0)
        << i;
  }
}

TEST_F(Listen, A3_StaleSocketIsReplaced) {
  { const Descriptor stale = bind_socket(path_); }
  EXPECT_TRUE(ListenSocket::open(path_).has_value());
}

TEST_F(Listen, KeepsActiveSocketAndNamesItsHolder) {
  const Descriptor other = bind_socket(path_);
  ASSERT_EQ(::listen(other.get(), 1), 0);
  const auto socket = ListenSocket::open(path_);
  ASSERT_FALSE(socket.has_value());
  EXPECT_THAT(socket.error().message, HasSubstr("pid " + std::to_string(::getpid()) + " ("));
  EXPECT_EQ(::access(path_.c_str(), F_OK), 0);
}

TEST_F(Listen, TreatsSocketWithFullBacklogAsInUse) {
  const Descriptor other = bind_socket(path_);
  ASSERT_EQ(::listen(other.get(), 0), 0);
  const sockaddr_un address = unix_address(path_);
  std::vector<Descriptor> clients;
  int connected = 0;
  do {
    clients.emplace_back(::socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
    connected = ::connect(clients.back().get(), reinterpret_cast<const sockaddr*>(&address),
                          sizeof(address));
  } while (connected == 0);
  ASSERT_EQ(errno, EAGAIN);
  const auto socket = ListenSocket::open(path_);
  ASSERT_FALSE(socket.has_value());
  EXPECT_THAT(socket.error().message, HasSubstr("in use"));
}

TEST_F(Listen, KeepsFileThatIsNotAStreamSocket) {
  { std::ofstream(path_) << "contents"; }
  EXPECT_THAT(ListenSocket::open(path_).error().message, HasSubstr("not a socket"));
  EXPECT_EQ(::access(path_.c_str(), F_OK), 0);
  ASSERT_EQ(::unlink(path_.c_str()), 0);
  const Descriptor datagram = bind_socket(path_, SOCK_DGRAM);
  EXPECT_THAT(ListenSocket::open(path_).error().message, HasSubstr("different type"));
  EXPECT_EQ(::access(path_.c_str(), F_OK), 0);
}

TEST_F(Listen, RejectsOverlongPath) {
  const support::TempDir parent;
  const auto socket = ListenSocket::open(parent.path() + "/" + std::string(120, 'x'));
  ASSERT_FALSE(socket.has_value());
  EXPECT_THAT(socket.error().message, HasSubstr("at most 107 bytes"));
}

TEST(MakeDirectory, IgnoresUmaskAndKeepsExistingModes) {
  const support::TempDir dir;
  const mode_t before = ::umask(0077);
  EXPECT_TRUE(make_directory(dir.path() + "/a/b", 0755).has_value());
  ::umask(before);
  struct stat status {};
  ASSERT_EQ(::stat((dir.path() + "/a/b").c_str(), &status), 0);
  EXPECT_EQ(status.st_mode & 07777U, 0755U);
  ASSERT_EQ(::stat(dir.path().c_str(), &status), 0);
  EXPECT_EQ(status.st_mode & 07777U, 0700U);
}

TEST(Holder, NamesPidAndCommandLine) {
  const std::string self = describe_process(::getpid());
  EXPECT_THAT(self, HasSubstr("pid " + std::to_string(::getpid()) + " ("));
  EXPECT_THAT(self, HasSubstr("process_integration_test"));
  EXPECT_THAT(describe_process(0), HasSubstr("an unknown process"));
  EXPECT_THAT(describe_process(0x3FFFFFFF), HasSubstr("command line unavailable"));
}

TEST(Holder, DetectsExitingProcesses) {
  EXPECT_FALSE(is_exiting(::getpid()));
  EXPECT_FALSE(is_exiting(0x3FFFFFFF));
  const pid_t child = ::fork();
  ASSERT_GE(child, 0);
  if (child == 0) {
    ::pause();
    ::_exit(0);
  }
  EXPECT_FALSE(is_exiting(child));
  ::kill(child, SIGKILL);
  // The child is now exiting or a zombie, because it has not been reaped.
  EXPECT_TRUE(support::eventually([&] { return is_exiting(child); }));
  ::waitpid(child, nullptr, 0);
  EXPECT_FALSE(is_exiting(child));
}

// Regression test: a second instance identified the daemon instead of its supervisor as the lock
// holder, and sent it the signal meant for the supervisor.
TEST(Holder, Bug_ReportsParentEvenIfChildHasLowerPid) {
  const support::TempDir directory;
  const std::string file = directory.path() + "/lock";
  const auto lock = FileLock::acquire(file, "lock");
  ASSERT_TRUE(lock);
  long child = -1;
  for (pid_t requested_pid = ::getpid() - 1; child < 0; --requested_pid) {
    clone_args args{};
    args.exit_signal = SIGCHLD;
    args.set_tid = reinterpret_cast<std::uintptr_t>(&requested_pid);
    args.set_tid_size = 1;
    child = ::syscall(SYS_clone3, &args, sizeof(args));
    if (child >= 0 || errno == EEXIST) continue;
    if (errno == EINVAL) GTEST_SKIP() << "no lower pid is free";
    support::missing_privilege("CAP_SYS_ADMIN");
  }
  while (child == 0) ::pause();
  EXPECT_EQ(lock_holder(file), ::getpid());
  ::kill(static_cast<pid_t>(child), SIGKILL);
  ::waitpid(static_cast<pid_t>(child), nullptr, 0);
}

// Regression test: a start immediately after kill -9 was refused because the lock appeared to be
// held by an unrelated running process.
TEST(Holder, Bug_WaitsForLastThreadOfExitingProcess) {
  const support::TempDir directory;
  const std::string file = directory.path() + "/lock";
  const pid_t child = ::fork();
  ASSERT_GE(child, 0);
  if (child == 0) {
    const auto lock = FileLock::try_acquire(file, "the file");
    std::thread([] {
      // Delay: outlasts the wait for a holder that is still running.
      std::this_thread::sleep_for(std::chrono::seconds(2));
      ::_exit(0);
    }).detach();
    ::syscall(SYS_exit, 0);  // terminates only this thread
  }
  EXPECT_TRUE(support::eventually([&] { return is_exiting(child); }));
  const auto lock = FileLock::acquire(file, "the file");
  EXPECT_TRUE(lock) << lock.error().message;
  ::waitpid(child, nullptr, 0);
}

TEST(Signals, I9_WriteToClosedPipeReturnsEpipe) {
  ::signal(SIGPIPE, SIG_DFL);
  prepare_signals();
  int pipe_fds[2];
  ASSERT_EQ(::pipe(pipe_fds), 0);
  ::close(pipe_fds[0]);
  EXPECT_EQ(::write(pipe_fds[1], "x", 1), -1);
  EXPECT_EQ(errno, EPIPE);
  ::close(pipe_fds[1]);
}

TEST(Signals, UnblocksInheritedSignals) {
  sigset_t term;
  ::sigemptyset(&term);
  ::sigaddset(&term, SIGTERM);
  ::pthread_sigmask(SIG_BLOCK, &term, nullptr);
  prepare_signals();
  sigset_t now;
  ::pthread_sigmask(SIG_SETMASK, nullptr, &now);
  EXPECT_EQ(::sigismember(&now, SIGTERM), 0);
}

TEST(Signals, NewThreadsInheritBlockedMask) {
  int in_thread = 0;
  {
    const ScopedSignalBlock blocked;
    std::thread([&] {
      sigset_t mask;
      ::pthread_sigmask(SIG_SETMASK, nullptr, &mask);
      in_thread = ::sigismember(&mask, SIGHUP) + ::sigismember(&mask, SIGTERM);
    }).join();
  }
  EXPECT_EQ(in_thread, 2);
  sigset_t after;
  ::pthread_sigmask(SIG_SETMASK, nullptr, &after);
  EXPECT_EQ(::sigismember(&after, SIGHUP), 0);
}

TEST(Signals, RaisesDescriptorLimitToHardLimit) {
  rlimit limit{};
  ASSERT_EQ(::getrlimit(RLIMIT_NOFILE, &limit), 0);
  const rlim_t before = limit.rlim_cur;
  limit.rlim_cur = 64;
  ASSERT_EQ(::setrlimit(RLIMIT_NOFILE, &limit), 0);
  EXPECT_EQ(raise_descriptor_limit(), limit.rlim_max);
  limit.rlim_cur = before;
  ::setrlimit(RLIMIT_NOFILE, &limit);
}

class XenProbe : public ::testing::Test {
 protected:
  XenProbe()
      : files_{.devices = {"/nowhere/evtchn"},
               .hypervisor = temp_path("sys"),
               .capabilities = temp_path("capabilities")} {
    std::filesystem::create_directory(files_.hypervisor);
  }
  [[nodiscard]] std::string temp_path(const std::string& name) const {
    return dir_.path() + "/" + name;
  }
  void write(const std::string& name, const std::string& text) const {
    std::ofstream(temp_path(name)) << text;
  }

  support::TempDir dir_;
  XenFiles files_;
};

TEST_F(XenProbe, AutoWithoutDeviceReportsSocketsOnly) {
  const auto found = detect_xen(config::XenMode::kAuto, files_);
  EXPECT_FALSE(found.present);
  EXPECT_THAT(found.message, HasSubstr("sockets only"));
}

TEST_F(XenProbe, AutoWithDeviceServesGuests) {
  files_.devices.push_back("/dev/null");
  const auto found = detect_xen(config::XenMode::kAuto, files_);
  EXPECT_TRUE(found.present);
  EXPECT_FALSE(found.required);
  EXPECT_THAT(found.message, HasSubstr("/dev/null"));
}

TEST_F(XenProbe, AutoRequiresXenInControlDomain) {
  const auto required = [this] { return detect_xen(config::XenMode::kAuto, files_).required; };
  write("sys/type", "xen\n");
  EXPECT_TRUE(required());
  write("sys/uuid", "00000000-0000-0000-0000-000000000000\n");
  EXPECT_TRUE(required());
  write("sys/uuid", "6a1f2c9e-9a4b-4a55-8b52-0b8b5d9d3c11\n");
  EXPECT_FALSE(required());
  // A toolstack may have assigned a UUID to dom0.
  write("capabilities", "control_d\n");
  EXPECT_TRUE(required());
  write("capabilities", "");
  EXPECT_FALSE(required());
}

// Regression test: failing to read the hypervisor's uuid file threw an exception.
TEST_F(XenProbe, Bug_TreatsUnreadableUuidAsMissing) {
  write("sys/type", "xen\n");
  std::filesystem::create_directory(temp_path("sys/uuid"));
  EXPECT_TRUE(detect_xen(config::XenMode::kAuto, files_).required);
}

TEST_F(XenProbe, OffAndOnSkipDetection) {
  write("sys/type", "xen\n");
  EXPECT_FALSE(detect_xen(config::XenMode::kOff, files_).present);
  files_.hypervisor = "/nowhere";
  EXPECT_TRUE(detect_xen(config::XenMode::kOn, files_).required);
}

}  // namespace
}  // namespace vxs::process
