// Tests for a socket file that is removed, or replaced by another Xenstore daemon. Existing clients
// stay connected, and the daemon binds the path again as soon as no other daemon is listening
// there.
//
// IDs such as A1 in test names refer to docs/internals/conformance.md.
#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <signal.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include <chrono>
#include <filesystem>
#include <fstream>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "daemon/files/listener.hh"
#include "tests/support/child_process.hh"
#include "tests/support/daemon_ready.hh"
#include "tests/support/eventually.hh"
#include "tests/support/fakexen_library.hh"
#include "tests/support/requests.hh"
#include "tests/support/temp_dir.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/wire_client.hh"

namespace vxs::test {
namespace {

using namespace support;
using namespace std::chrono_literals;
using testing::HasSubstr;

using support::eventually;

int count(const std::string& text, const std::string& part) {
  int found = 0;
  for (auto at = text.find(part); at != std::string::npos; at = text.find(part, at + 1)) ++found;
  return found;
}

class SocketPath : public testing::Test {
 protected:
  ~SocketPath() override {
    if (HasFailure() && daemon_) std::printf("daemon log:\n%s\n", daemon_->output().c_str());
  }

  void SetUp() override {
    daemon_.emplace(VxenstoredOptions{.args = {"--history", "off"}, .parent_dir = "/dev/shm"});
    existing_client_.emplace(socket());
    ASSERT_EQ(write(*existing_client_, "/a", "ours"), "");
  }

  [[nodiscard]] std::string socket() const { return daemon_->socket_path(); }

  /// Reads /a over a new connection. Returns "ours" from the daemon under test, "ENOENT" from an
  /// empty store, or "" if the connection fails.
  [[nodiscard]] std::string read_as_new_client() const {
    try {
      WireClient client(socket());
      return read(client, "/a");
    } catch (const WireError&) {
      return "";
    }
  }
  [[nodiscard]] bool wait_until_rebound() const {
    return eventually([&] { return read_as_new_client() == "ours"; });
  }
  void remove_socket() const { ASSERT_TRUE(std::filesystem::remove(socket())); }

  std::optional<VxenstoredProcess> daemon_;
  std::optional<WireClient> existing_client_;
};

constexpr const char* kReboundMessage = "listening on it again";
constexpr const char* kUnreachableMessage = "new clients cannot connect";

TEST_F(SocketPath, A1_RebindsRemovedSocket) {
  for (int rebinds = 1; rebinds <= 2; ++rebinds) {
    remove_socket();
    ASSERT_TRUE(wait_until_rebound());
    EXPECT_EQ(read(*existing_client_, "/a"), "ours") << "existing clients stay connected";
    EXPECT_TRUE(eventually([&] { return count(daemon_->output(), kReboundMessage) >= rebinds; }));
    EXPECT_EQ(count(daemon_->output(), kReboundMessage), rebinds) << "one log line per rebind";
  }
  struct stat status {};
  ASSERT_EQ(::stat(socket().c_str(), &status), 0);
  EXPECT_EQ(status.st_mode & 07777U, 0600U);
}

// Without SIGHUP, each round would wait two seconds or more for the periodic check.
TEST_F(SocketPath, A1_SighupChecksSocketImmediately) {
  const support::Stopwatch stopwatch({daemon_->supervisor_pid(), daemon_->daemon_pid()});
  for (int i = 0; i < 8; ++i) {
    remove_socket();
    daemon_->supervisor().signal(SIGHUP);
    ASSERT_TRUE(wait_until_rebound());
  }
  EXPECT_LT(stopwatch.elapsed(), 12s);
}

/// Runs a stock daemon in the same run directory, as Debian's init script would.
class StockProcess {
 public:
  StockProcess(const std::string& kind, const std::string& rundir)
      : process_([&] {
          Command command;
          command.argv = {required_env("VXS_SOURCE_DIR") + "/tests/fakexen/run-stock", kind,
                          rundir};
          command.env = {{"FAKEXEN_LIB", fakexen_library()}};
          command.output = rundir + "/stock-output";
          return ChildProcess(command);
        }()) {}
  [[nodiscard]] ChildProcess& process() { return process_; }

 private:
  ChildProcess process_;
};

TEST_F(SocketPath, A1_RebindsOnlyAfterStockDaemonExits) {
  int events = 0;
  for (const std::string kind : {"c", "ocaml"}) {
    SCOPED_TRACE(kind);
    StockProcess stock(kind, daemon_->dir());
    ASSERT_TRUE(eventually([&] { return read_as_new_client() == "ENOENT"; }))
        << "new clients should reach the stock daemon";
    ++events;
    ASSERT_TRUE(
        eventually([&] { return count(daemon_->output(), kUnreachableMessage) == events; }));
    EXPECT_THAT(daemon_->output(),
                HasSubstr("in use by pid " + std::to_string(stock.process().pid()) + " ("));
    EXPECT_EQ(read(*existing_client_, "/a"), "ours");
    // Delay: two more periodic checks, which must change nothing.
    std::this_thread::sleep_for(4500ms);
    EXPECT_EQ(read_as_new_client(), "ENOENT") << "must not steal a running daemon's socket";
    EXPECT_EQ(count(daemon_->output(), kUnreachableMessage), events)
        << "one log line per replacement";
    stock.process().kill9();
    EXPECT_TRUE(wait_until_rebound());
    EXPECT_EQ(read(*existing_client_, "/a"), "ours");
  }
}

// A restarted daemon inherits the socket from the supervisor, and must not assume that clients can
// still reach it.
TEST_F(SocketPath, A1_RebindsRemovedSocketAfterDaemonCrash) {
  daemon_->kill_and_hold();
  remove_socket();
  daemon_->resume_supervisor();
  EXPECT_TRUE(wait_until_rebound());
  EXPECT_EQ(read(*existing_client_, "/a"), "ours");
}

// Only root can bind a socket in Xen's run directory.
TEST_F(SocketPath, A1_ReportsRemovedSocketAfterSupervisorCrash) {
  daemon_->kill_supervisor();
  remove_socket();
  EXPECT_TRUE(eventually([&] { return count(daemon_->output(), kUnreachableMessage) == 1; }));
  EXPECT_EQ(read(*existing_client_, "/a"), "ours");
}

TEST_F(SocketPath, A1_RestartDoesNotStealReplacedSocket) {
  StockProcess stock("c", daemon_->dir());
  ASSERT_TRUE(eventually([&] { return read_as_new_client() == "ENOENT"; }));
  for (int i = 0; i < 2; ++i) {
    daemon_->kill_daemon();
    EXPECT_EQ(read(*existing_client_, "/a"), "ours");
    EXPECT_EQ(read_as_new_client(), "ENOENT");
  }
  stock.process().kill9();
  EXPECT_TRUE(wait_until_rebound());
}

// If a daemon is killed while replacing the supervisor's listening socket, its successor inherits
// both sockets.
TEST(Listener, SelectsInheritedSocketBoundToPath) {
  const TempDir dir;
  supervisor::Client supervisor;
  config::Config config;
  config.socket_path = dir.path() + "/socket";
  const auto make_descriptor = [&](const std::string& name) {
    return supervisor::KeptDescriptor{name, Descriptor(::dup(0))};
  };
  auto socket = process::ListenSocket::open(config.socket_path);
  ASSERT_TRUE(socket);
  const auto file = socket->file();
  const std::string name = fmt::format("listen-{:x}-{:x}", file.device, file.inode);
  for (const bool first : {true, false}) {
    supervisor::InheritedState inherited;
    inherited.descriptors.push_back(make_descriptor(first ? name : "listen-1-2"));
    inherited.descriptors.push_back(make_descriptor(first ? "listen-1-2" : name));
    inherited.descriptors.push_back(make_descriptor("wire-area"));
    const int expected_fd = inherited.descriptors[first ? 0 : 1].fd.get();
    const auto selected = daemon::Listener(config, supervisor).take_inherited(inherited);
    EXPECT_EQ(selected.fd.get(), expected_fd);
    EXPECT_EQ(selected.file, file);
  }
  supervisor::InheritedState inherited;
  inherited.descriptors.push_back(make_descriptor("listen-1-2"));
  const auto selected = daemon::Listener(config, supervisor).take_inherited(inherited);
  EXPECT_TRUE(selected.fd);
  EXPECT_EQ(selected.file, process::SocketFile()) << "clients cannot reach this socket";
}

// A socket inherited from C xenstored does not record the file that it is bound to.
TEST(Listener, Bug_UnidentifiedSocketIsReachableOnlyIfListeningAtPath) {
  const TempDir dir;
  supervisor::Client supervisor;
  config::Config config;
  config.socket_path = dir.path() + "/socket";
  auto socket = process::ListenSocket::open(config.socket_path);
  ASSERT_TRUE(socket);
  const auto select_socket = [&] {
    supervisor::InheritedState inherited;
    inherited.descriptors.push_back({"listen", Descriptor(::dup(socket->fd()))});
    return daemon::Listener(config, supervisor).take_inherited(inherited);
  };
  EXPECT_EQ(select_socket().file, socket->file());
  const Descriptor other(::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0));
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  config.socket_path.copy(address.sun_path, sizeof(address.sun_path) - 1);
  ASSERT_TRUE(std::filesystem::remove(config.socket_path));
  ASSERT_EQ(::bind(other.get(), reinterpret_cast<sockaddr*>(&address), sizeof(address)), 0);
  const auto selected = select_socket();
  EXPECT_TRUE(selected.fd);
  EXPECT_EQ(selected.file, process::SocketFile());
}

}  // namespace
}  // namespace vxs::test
