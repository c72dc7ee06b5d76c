// Tests that the log is sent to syslog in daemon mode (I8). The tests listen on /dev/log in a
// private mount namespace. IDs in test names refer to
// docs/internals/conformance.md.
#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/mount.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <csignal>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <map>
#include <optional>
#include <regex>
#include <stdexcept>
#include <string>
#include <thread>

#include "store/base/descriptor.hh"
#include "tests/support/child_process.hh"
#include "tests/support/daemon_ready.hh"
#include "tests/support/eventually.hh"
#include "tests/support/prerequisites.hh"
#include "tests/support/processes.hh"
#include "tests/support/temp_dir.hh"

namespace vxs::conformance {
namespace {

using namespace std::chrono_literals;
using support::ChildProcess;
using support::TempDir;

/// Syslog priority values: facility LOG_DAEMON (3) combined with a severity.
constexpr int kCriticalPriority = 3 * 8 + 2;
constexpr int kErrorPriority = 3 * 8 + 3;
constexpr int kWarningPriority = 3 * 8 + 4;
constexpr int kInfoPriority = 3 * 8 + 6;

/// Mounts a private /dev for this process and its children. It contains the devices that the daemon
/// needs, but not /dev/log.
class PrivateDevMount {
 public:
  PrivateDevMount() {
    support::require_mount_namespace();
    std::map<std::string, Descriptor> devices;
    for (const std::string name : {"null", "zero", "random", "urandom"}) {
      devices[name] = Descriptor(::open(("/dev/" + name).c_str(), O_PATH | O_CLOEXEC));
    }
    mount("vxs-test", "/dev", "tmpfs", 0);
    std::filesystem::create_directory("/dev/shm");  // for the journal
    for (const auto& [name, device] : devices) {
      std::ofstream("/dev/" + name).flush();
      mount("/proc/self/fd/" + std::to_string(device.get()), "/dev/" + name, nullptr, MS_BIND);
    }
  }
  ~PrivateDevMount() { (void)::umount2("/dev", MNT_DETACH); }
  PrivateDevMount(const PrivateDevMount&) = delete;
  PrivateDevMount& operator=(const PrivateDevMount&) = delete;

 private:
  static void mount(const std::string& source, const std::string& target, const char* type,
                    unsigned long flags) {
    if (::mount(source.c_str(), target.c_str(), type, flags, nullptr) != 0) {
      throw std::runtime_error("mount " + target + ": " + std::strerror(errno));
    }
  }
};

struct Line {
  int priority = 0;
  std::string ident{};
  pid_t pid = 0;
  std::string text{};
};

/// A fake syslog daemon that listens on /dev/log.
class Syslog {
 public:
  Syslog() : fd_(::socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0)) {
    sockaddr_un address{};
    address.sun_family = AF_UNIX;
    std::strcpy(address.sun_path, "/dev/log");
    const timeval timeout{.tv_sec = support::kDefaultTimeout / 1s, .tv_usec = 0};
    (void)::setsockopt(fd_, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout);
    if (::bind(fd_, reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0) {
      throw std::runtime_error(std::string("bind /dev/log: ") + std::strerror(errno));
    }
  }
  ~Syslog() { ::close(fd_); }
  Syslog(const Syslog&) = delete;
  Syslog& operator=(const Syslog&) = delete;

  /// Skips to the next line that contains `text` and returns it. Returns nullopt on timeout.
  std::optional<Line> next(const std::string& text) {
    while (true) {
      char bytes[8192];
      const ssize_t length = ::recv(fd_, bytes, sizeof bytes, 0);
      if (length <= 0) return std::nullopt;
      const std::string datagram(bytes, static_cast<std::size_t>(length));
      const Line line = parse(datagram);
      if (line.ident != "xenstored") {
        ADD_FAILURE() << datagram;
        return std::nullopt;
      }
      if (line.text.find(text) != std::string::npos) return line;
    }
  }

  /// Returns all pending messages without blocking.
  std::string drain() {
    std::string messages;
    char bytes[8192];
    ssize_t length = 0;
    while ((length = ::recv(fd_, bytes, sizeof bytes, MSG_DONTWAIT)) > 0) {
      messages.append(bytes, static_cast<std::size_t>(length)) += '\n';
    }
    return messages;
  }

 private:
  /// Parses a message such as "<30>Nov 22 07:16:05 xenstored[123]: text".
  static Line parse(const std::string& datagram) {
    static const std::regex pattern(
        "<(\\d+)>\\w{3} [ \\d]\\d \\d\\d:\\d\\d:\\d\\d (\\w+)\\[(\\d+)\\]: (.*)\n?");
    std::smatch parts;
    if (!std::regex_match(datagram, parts, pattern)) return {.text = datagram};
    return {.priority = std::stoi(parts[1]),
            .ident = parts[2],
            .pid = std::stoi(parts[3]),
            .text = parts[4]};
  }

  int fd_;
};

class DaemonLog : public testing::Test {
 protected:
  void TearDown() override {
    if (pid_ <= 0) return;
    (void)::kill(pid_, SIGTERM);
    EXPECT_TRUE(support::eventually([&] { return support::has_exited(pid_); }))
        << "the daemon did not exit";
  }

  void start() {
    ChildProcess parent({.argv = {support::required_env("VXS_BUILD_DIR") + "/daemon/vxenstored",
                                  "--xen", "off", "--pid-file", dir_.path() + "/pid", "-V"},
                         .env = {{"XENSTORED_RUNDIR", dir_.path()}},
                         .unset = {"XENSTORED_PATH", "NOTIFY_SOCKET"},
                         .output = dir_.path() + "/output"});
    ASSERT_EQ(parent.wait(support::kDefaultTimeout), 0);
    std::ifstream(dir_.path() + "/pid") >> pid_;
    ASSERT_GT(pid_, 0);
  }

  TempDir dir_;
  PrivateDevMount devices_;
  Syslog syslog_;
  /// The supervisor's PID, from the PID file.
  pid_t pid_ = 0;
};

TEST_F(DaemonLog, I8_UsesXenstoredIdentAndDaemonFacility) {
  ASSERT_NO_FATAL_FAILURE(start());
  const auto warning = syslog_.next("option -V,--verbose");
  ASSERT_TRUE(warning);
  EXPECT_EQ(warning->priority, kWarningPriority);
  const auto ready = syslog_.next(" ready: ");
  ASSERT_TRUE(ready);
  EXPECT_EQ(ready->priority, kInfoPriority);
  EXPECT_NE(ready->pid, pid_) << "the PID must be that of the logging process";
  ASSERT_GT(ready->pid, 1);
  ASSERT_EQ(::kill(ready->pid, SIGKILL), 0);
  const auto crash_report = syslog_.next("exited unexpectedly");
  ASSERT_TRUE(crash_report);
  EXPECT_EQ(crash_report->priority, kErrorPriority);
  EXPECT_EQ(crash_report->pid, pid_);
  ASSERT_TRUE(syslog_.next(" ready: ")) << "the restarted daemon must log too";
  ASSERT_EQ(::kill(pid_, SIGTERM), 0);
  EXPECT_TRUE(syslog_.next("stopping: "));
}

// A daemon that fails to restart has no terminal to print to, and the supervisor sees only its exit
// status. The daemon must therefore send the cause to syslog itself.
TEST_F(DaemonLog, Bug_I8_LogsCauseOfFailedRestart) {
  ASSERT_NO_FATAL_FAILURE(start());
  const auto ready = syslog_.next(" ready: ");
  ASSERT_TRUE(ready);
  const std::string journal = dir_.path() + "/.vxenstored/journal";
  // Stop the running daemon first. Otherwise it would recreate the directory, or log the error that
  // the test expects from its successor.
  ASSERT_EQ(::kill(ready->pid, SIGSTOP), 0);
  std::filesystem::rename(journal, journal + "-moved");
  std::ofstream(journal) << "plain file";
  ASSERT_EQ(::kill(ready->pid, SIGKILL), 0);
  const auto failure = syslog_.next(journal + ": Not a directory");
  std::filesystem::remove(journal);
  std::filesystem::rename(journal + "-moved", journal);
  ASSERT_TRUE(failure);
  EXPECT_EQ(failure->priority, kCriticalPriority);
  EXPECT_TRUE(syslog_.next(" ready: "));
}

TEST_F(DaemonLog, Bug_I8_SecondInstanceDoesNotLogReady) {
  ASSERT_NO_FATAL_FAILURE(start());
  ASSERT_TRUE(syslog_.next(" ready: "));
  ASSERT_NO_FATAL_FAILURE(start());
  EXPECT_EQ(syslog_.drain().find(" ready: "), std::string::npos);
}

}  // namespace
}  // namespace vxs::conformance
