// The socket's file is removed, or another Xenstore daemon binds its own there: who is connected
// stays, and clients reach this daemon again as soon as nobody else answers.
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
    if (HasFailure() && daemon_) std::printf("the daemon's log:\n%s\n", daemon_->output().c_str());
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

  /// What a new client reads: of our store, of an empty one, or "" where nobody answers.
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
  std::shared_ptr<SupervisedDaemon> supervised_;  ///< the same
  std::optional<WireClient> old_;
};

const Form kKept{"Kept", true, {}};
constexpr const char* kBoundAgain = "listening on it again";
constexpr const char* kNotReached = "new clients cannot connect";

class EachSocket : public Socket, public testing::WithParamInterface<Form> {
 protected:
  void SetUp() override { start(GetParam()); }
};

TEST_P(EachSocket, A1_ThatIsRemovedIsBoundAgain) {
  for (int times = 1; times <= 2; ++times) {
    remove();
    ASSERT_TRUE(is_ours_again());
    EXPECT_EQ(read(*old_, "/a"), "ours") << "who was connected stays";
    EXPECT_TRUE(eventually([&] { return count(daemon_->output(), kBoundAgain) >= times; }));
    EXPECT_EQ(count(daemon_->output(), kBoundAgain), times) << "one line for each time";
  }
  struct stat status {};
  ASSERT_EQ(::stat(socket().c_str(), &status), 0);
  EXPECT_EQ(status.st_mode & 07777U, 0600U);
}

// The timer alone takes two seconds each time.
TEST_P(EachSocket, A1_IsLookedAtBySIGHUP) {
  const auto begin = std::chrono::steady_clock::now();
  for (int i = 0; i < 8; ++i) {
    remove();
    daemon_->process().signal(SIGHUP);
    ASSERT_TRUE(is_ours_again());
  }
  EXPECT_LT(std::chrono::steady_clock::now() - begin, 12s);
}

/// A packaged daemon in the same run directory, as Debian's init script starts it.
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

TEST_P(EachSocket, A1_ThatAStockDaemonReplacedIsNotStolenAndComesBackWhenItEnds) {
  int events = 0;
  for (const std::string kind : {"c", "ocaml"}) {
    SCOPED_TRACE(kind);
    Stock stock(kind, daemon_->dir());
    ASSERT_TRUE(eventually([&] { return read_anew() == "ENOENT"; })) << "an empty store answers";
    ++events;
    ASSERT_TRUE(eventually([&] { return count(daemon_->output(), kNotReached) == events; }));
    EXPECT_THAT(daemon_->output(),
                HasSubstr("in use by pid " + std::to_string(stock.process().pid()) + " ("));
    EXPECT_EQ(read(*old_, "/a"), "ours");
    std::this_thread::sleep_for(4500ms);  // two more looks
    EXPECT_EQ(read_anew(), "ENOENT") << "it is not stolen from a daemon that answers";
    EXPECT_EQ(count(daemon_->output(), kNotReached), events) << "one line for each event";
    stock.process().kill9();
    EXPECT_TRUE(is_ours_again());
    EXPECT_EQ(read(*old_, "/a"), "ours");
  }
}

INSTANTIATE_TEST_SUITE_P(A1, EachSocket,
                         testing::Values(kKept,
                                         Form{"Volatile", true, {"--preserve-connections", "off"}},
                                         Form{"Alone", false, {}}),
                         [](const auto& info) { return info.param.name; });

// A restart takes the socket from the supervisor: it must not take it for one that clients reach.
TEST_F(Socket, A1_ThatIsRemovedComesBackWithTheNextDaemonAndTheNextSupervisor) {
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
  // The next supervisor is nobody's child.
  pid_t next = 0;
  ASSERT_TRUE(eventually([&] {
    std::ifstream(daemon_->dir() + "/pid") >> next;
    return next > 0 && next != supervised_->pid();
  }));
  ASSERT_EQ(::kill(next, SIGTERM), 0);
  EXPECT_TRUE(eventually([&] { return ::kill(next, 0) != 0; }));
}

TEST_F(Socket, A1_ThatWasReplacedIsStillNotOursAfterARestart) {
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

// A daemon that was killed while it gave the supervisor another socket left two.
TEST(Listener, TakesTheSocketThatThePathLeadsTo) {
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
  EXPECT_EQ(taken.file, process::SocketFile()) << "clients do not reach it";
}

// The C daemon leaves a socket that does not say which file is its own.
TEST(Listener, Bug_ASocketWithoutFileIsReachedOnlyIfItAnswersAtThePath) {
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
