// Tests StockDaemon. IDs such as C7 refer to docs/internals/conformance.md.
#include "tests/support/stock_daemon.hh"

#include <gtest/gtest.h>
#include <signal.h>

#include <filesystem>

#include "tests/support/temp_dir.hh"
#include "tests/support/wire_client.hh"
#include "tests/support/xen_program.hh"

namespace vxs::support {
namespace {

class StockDaemonTest : public ::testing::Test {
 protected:
  TempDir dir_;
};

TEST_F(StockDaemonTest, C7_CDaemonServesInitialTree) {
  const StockDaemon daemon = StockDaemon::start_c(dir_.path());
  WireClient client(daemon.socket_path());
  EXPECT_EQ(client.call(kRead, zstrings({"/"})), (Frame{kRead, 1, 0, ""}));
  EXPECT_EQ(client.call(kDirectory, zstrings({"/"})).payload, zstrings({"tool"}));
  EXPECT_EQ(client.call(kRead, zstrings({"/tool/xenstored"})).payload, "");
}

TEST_F(StockDaemonTest, C7_OxenstoredServesInitialTree) {
  const StockDaemon daemon = StockDaemon::start_oxenstored(dir_.path());
  WireClient client(daemon.socket_path());
  EXPECT_EQ(client.call(kRead, zstrings({"/"})), (Frame{kRead, 1, 0, ""}));
  EXPECT_EQ(client.call(kRead, zstrings({"/tool/xenstored"})).payload, xen_program("oxenstored"));
}

// B8, check 4: a permission entry for a non-existent domain makes SET_PERMS fail only if it is the
// first entry.
TEST_F(StockDaemonTest, CDaemonSeesOnlyConfiguredDomains) {
  const StockDaemon daemon = StockDaemon::start_c(dir_.path(), "2,5-6");
  WireClient client(daemon.socket_path());
  ASSERT_FALSE(client.call(kWrite, std::string("/a\0v", 4)).is_error());
  const auto set_owner = [&](const char* perm) {
    return client.call(kSetPerms, zstrings({"/a", perm})).error();
  };
  EXPECT_EQ(set_owner("n1"), "ENOENT");
  EXPECT_EQ(set_owner("n2"), "");
  EXPECT_EQ(set_owner("n4"), "ENOENT");
  EXPECT_EQ(set_owner("n5"), "");
  EXPECT_EQ(set_owner("n6"), "");
  EXPECT_EQ(set_owner("n7"), "ENOENT");
}

TEST_F(StockDaemonTest, MultipleDaemonsRunIndependently) {
  const StockDaemon c1 = StockDaemon::start_c(dir_.path() + "/c1");
  const StockDaemon c2 = StockDaemon::start_c(dir_.path() + "/c2");
  const StockDaemon o1 = StockDaemon::start_oxenstored(dir_.path() + "/o1");
  const StockDaemon o2 = StockDaemon::start_oxenstored(dir_.path() + "/o2");
  for (const StockDaemon* daemon : {&c1, &c2, &o1, &o2}) {
    WireClient client(daemon->socket_path());
    EXPECT_EQ(client.call(kRead, zstrings({"/node"})).error(), "ENOENT");
    EXPECT_FALSE(client.call(kWrite, std::string("/node\0v", 7)).is_error());
  }
}

TEST_F(StockDaemonTest, DestructorKillsDaemon) {
  pid_t pid = 0;
  {
    const StockDaemon daemon = StockDaemon::start_c(dir_.path());
    pid = daemon.pid();
    EXPECT_EQ(kill(pid, 0), 0);
  }
  EXPECT_EQ(kill(pid, 0), -1);
}

TEST_F(StockDaemonTest, ThrowsIfDaemonFailsToStart) {
  require_xen_utils();
  std::filesystem::create_directories(dir_.path() + "/socket/blocked");
  try {
    StockDaemon::start_c(dir_.path());
    FAIL() << "started although its socket cannot be bound";
  } catch (const std::runtime_error& error) {
    EXPECT_NE(std::string(error.what()).find("exited with"), std::string::npos) << error.what();
  }
}

}  // namespace
}  // namespace vxs::support
