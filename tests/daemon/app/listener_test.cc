// Tests for a socket file that is removed, or replaced by another Xenstore daemon. Existing clients
// stay connected, and the daemon binds the path again as soon as no other daemon is listening
// there.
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

#include "daemon/app/listener.hh"
#include "tests/support/child_process.hh"
#include "tests/support/daemon_ready.hh"
#include "tests/support/fakexen_library.hh"
#include "tests/support/requests.hh"
#include "tests/support/supervised_daemon.hh"
#include "tests/support/temp_dir.hh"
#include "tests/support/wire_client.hh"

namespace vxs::test {
namespace {

using namespace support;
using namespace std::chrono_literals;
using testing::HasSubstr;

bool eventually(const std::function<bool()>& holds) {
  for (int i = 0; i < 3000 && !holds(); ++i) std::this_thread::sleep_for(10ms);
  return holds();
}

int count(const std::string& text, const std::string& part) {
  int found = 0;
  for (auto at = text.find(part); at != std::string::npos; at = text.find(part, at + 1)) ++found;
  return found;
}

struct Form {
  const char* name;
  bool supervised;
  std::vector<std::string> args;
};

class Socket : public testing::Test {
 protected:
  ~Socket() override {
    if (HasFailure() && daemon_) std::printf("daemon log:\n%s\n", daemon_->output().c_str());
  }

  void start(const Form& form) {
    VxenstoredOptions options{.args = form.args, .parent_dir = "/dev/shm"};
    options.args.insert(options.args.end(), {"--history", "off"});
    if (form.supervised) {
      supervised_ = std::make_shared<SupervisedDaemon>(options);
      daemon_ = supervised_;
    } else {
      daemon_ = std::make_shared<VxenstoredProcess>(options);
    }
    old_.emplace(socket());
    ASSERT_EQ(write(*old_, "/a", "ours"), "");
  }

  [[nodiscard]] std::string socket() const { return daemon_->socket_path(); }

  /// Reads /a over a new connection. Returns "ours" from the daemon under test, "ENOENT" from an
  /// empty store, or "" if the connection fails.
  [[nodiscard]] std::string read_anew() const {
    try {
      WireClient client(socket());
      return read(client, "/a");
    } catch (const WireError&) {
      return "";
    }
  }
  [[nodiscard]] bool is_ours_again() const {
    return eventually([&] { return read_anew() == "ours"; });
  }
  void remove() const { ASSERT_TRUE(std::filesystem::remove(socket())); }

  std::shared_ptr<VxenstoredProcess> daemon_;
  std::shared_ptr<SupervisedDaemon> supervised_;  ///< same object as daemon_, if supervised
  std::optional<WireClient> old_;
};

const Form kKept{"Preserved", true, {}};
constexpr const char* kBoundAgain = "listening on it again";
constexpr const char* kNotReached = "new clients cannot connect";

class EachSocket : public Socket, public testing::WithParamInterface<Form> {
 protected:
  void SetUp() override { start(GetParam()); }
};

TEST_P(EachSocket, A1_RebindsRemovedSocket) {
  for (int times = 1; times <= 2; ++times) {
    remove();
    ASSERT_TRUE(is_ours_again());
    EXPECT_EQ(read(*old_, "/a"), "ours") << "existing clients stay connected";
    EXPECT_TRUE(eventually([&] { return count(daemon_->output(), kBoundAgain) >= times; }));
    EXPECT_EQ(count(daemon_->output(), kBoundAgain), times) << "one log line per rebind";
  }
  struct stat status {};
  ASSERT_EQ(::stat(socket().c_str(), &status), 0);
  EXPECT_EQ(status.st_mode & 07777U, 0600U);
}

// Without SIGHUP, each round would wait up to two seconds for the periodic check.
TEST_P(EachSocket, A1_SighupChecksSocketImmediately) {
  const auto begin = std::chrono::steady_clock::now();
  for (int i = 0; i < 8; ++i) {
    remove();
    daemon_->process().signal(SIGHUP);
    ASSERT_TRUE(is_ours_again());
  }
  EXPECT_LT(std::chrono::steady_clock::now() - begin, 12s);
}

/// Runs a stock daemon in the same run directory, as Debian's init script would.
class Stock {
 public:
  Stock(const std::string& kind, const std::string& rundir)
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

TEST_P(EachSocket, A1_RebindsOnlyAfterStockDaemonExits) {
  int events = 0;
  for (const std::string kind : {"c", "ocaml"}) {
    SCOPED_TRACE(kind);
    Stock stock(kind, daemon_->dir());
    ASSERT_TRUE(eventually([&] { return read_anew() == "ENOENT"; })) << "the stock daemon serves";
    ++events;
    ASSERT_TRUE(eventually([&] { return count(daemon_->output(), kNotReached) == events; }));
    EXPECT_THAT(daemon_->output(),
                HasSubstr("in use by pid " + std::to_string(stock.process().pid()) + " ("));
    EXPECT_EQ(read(*old_, "/a"), "ours");
    std::this_thread::sleep_for(4500ms);  // two more periodic checks
    EXPECT_EQ(read_anew(), "ENOENT") << "must not steal a running daemon's socket";
    EXPECT_EQ(count(daemon_->output(), kNotReached), events) << "one log line per replacement";
    stock.process().kill9();
    EXPECT_TRUE(is_ours_again());
    EXPECT_EQ(read(*old_, "/a"), "ours");
  }
}

INSTANTIATE_TEST_SUITE_P(
    A1, EachSocket,
    testing::Values(kKept, Form{"NotPreserved", true, {"--preserve-connections", "off"}},
                    Form{"Unsupervised", false, {}}),
    [](const auto& info) { return info.param.name; });

// A restarted daemon inherits the socket from the supervisor, and must not assume that clients can
// still reach it.
TEST_F(Socket, A1_RebindsRemovedSocketAfterDaemonOrSupervisorCrash) {
  start(kKept);
  supervised_->hold_down();
  remove();
  supervised_->go_on();
  EXPECT_TRUE(is_ours_again());
  EXPECT_EQ(read(*old_, "/a"), "ours");

  remove();
  ASSERT_EQ(::kill(supervised_->pid(), SIGKILL), 0);
  EXPECT_TRUE(is_ours_again());
  EXPECT_EQ(read(*old_, "/a"), "ours");
  // The replacement supervisor is not a child of this test, so terminate it through the pid file.
  pid_t next = 0;
  ASSERT_TRUE(eventually([&] {
    std::ifstream(daemon_->dir() + "/pid") >> next;
    return next > 0 && next != supervised_->pid();
  }));
  ASSERT_EQ(::kill(next, SIGTERM), 0);
  EXPECT_TRUE(eventually([&] { return ::kill(next, 0) != 0; }));
}

TEST_F(Socket, A1_RestartDoesNotStealReplacedSocket) {
  start(kKept);
  Stock stock("c", daemon_->dir());
  ASSERT_TRUE(eventually([&] { return read_anew() == "ENOENT"; }));
  for (int i = 0; i < 2; ++i) {
    supervised_->kill_daemon();
    EXPECT_EQ(read(*old_, "/a"), "ours");
    EXPECT_EQ(read_anew(), "ENOENT");
  }
  stock.process().kill9();
  EXPECT_TRUE(is_ours_again());
}

// If a daemon is killed while replacing the supervisor's listening socket, its successor inherits
// both sockets.
TEST(Listener, SelectsInheritedSocketBoundToPath) {
  const TempDir dir;
  config::Config config;
  config.socket_path = dir.path() + "/socket";
  const auto left = [&](const std::string& name) {
    return supervisor::KeptDescriptor{name, process::Descriptor(::dup(0))};
  };
  auto socket = process::ListenSocket::open(config.socket_path);
  ASSERT_TRUE(socket);
  const auto file = socket->file();
  const std::string name = fmt::format("listen-{:x}-{:x}", file.device, file.inode);
  for (const bool first : {true, false}) {
    supervisor::Inheritance inheritance;
    inheritance.descriptors.push_back(left(first ? name : "listen-1-2"));
    inheritance.descriptors.push_back(left(first ? "listen-1-2" : name));
    inheritance.descriptors.push_back(left("wire-area"));
    const int wanted = inheritance.descriptors[first ? 0 : 1].fd.get();
    const auto taken = daemon::Listener(config, nullptr).take(inheritance);
    EXPECT_EQ(taken.fd.get(), wanted);
    EXPECT_EQ(taken.file, file);
  }
  supervisor::Inheritance inheritance;
  inheritance.descriptors.push_back(left("listen-1-2"));
  const auto taken = daemon::Listener(config, nullptr).take(inheritance);
  EXPECT_TRUE(taken.fd);
  EXPECT_EQ(taken.file, process::SocketFile()) << "clients cannot reach this socket";
}

// A socket inherited from C xenstored does not record the file that it is bound to.
TEST(Listener, Bug_UnidentifiedSocketIsReachableOnlyIfListeningAtPath) {
  const TempDir dir;
  config::Config config;
  config.socket_path = dir.path() + "/socket";
  auto socket = process::ListenSocket::open(config.socket_path);
  ASSERT_TRUE(socket);
  const auto take = [&] {
    supervisor::Inheritance inheritance;
    inheritance.descriptors.push_back({"listen", process::Descriptor(::dup(socket->fd()))});
    return daemon::Listener(config, nullptr).take(inheritance);
  };
  EXPECT_EQ(take().file, socket->file());
  const process::Descriptor other(::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0));
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  config.socket_path.copy(address.sun_path, sizeof(address.sun_path) - 1);
  ASSERT_TRUE(std::filesystem::remove(config.socket_path));
  ASSERT_EQ(::bind(other.get(), reinterpret_cast<sockaddr*>(&address), sizeof(address)), 0);
  const auto taken = take();
  EXPECT_TRUE(taken.fd);
  EXPECT_EQ(taken.file, process::SocketFile());
}

}  // namespace
}  // namespace vxs::test
