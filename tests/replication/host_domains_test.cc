// The client that follows a host's domains, at each of the daemons that a host may have.
#include <gmock/gmock.h>

#include <cstdlib>
#include <functional>

#include "replication/vms/host_domains.hh"
#include "tests/replication/fake_toolstack.hh"
#include "tests/support/fake_machine.hh"
#include "tests/support/patience.hh"
#include "tests/support/requests.hh"
#include "tests/support/stock_daemon.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/wire_client.hh"

namespace vxs::test {
namespace {

using namespace support;
using replication::Domains;
using replication::HostDomains;

// The newest look fits, or does so within a while.
bool shows(HostDomains& host, const std::function<bool(const Domains&)>& condition) {
  return eventually([&] {
    const auto domains = host.take();
    return domains && condition(*domains);
  });
}

// VMs come, change and go.
void follow(FakeMachine& machine, const std::string& socket) {
  setenv("XENSTORED_PATH", socket.c_str(), 1);
  WireClient toolstack(socket);
  start_vm(machine.machine(), toolstack, 5, "x", "web");
  // Neither a VM that is not complete, nor dom0.
  ASSERT_EQ(write(toolstack, "/local/domain/7/name", "later"), "");
  ASSERT_EQ(write(toolstack, "/local/domain/0/name", "Domain-0"), "");
  HostDomains host({"name", "control/shutdown"});
  ASSERT_TRUE(shows(host, [](const Domains& domains) {
    return domains.size() == 1 && domains.at(5).vm == "/vm/x" &&
           domains.at(5).nodes == std::map<std::string, std::string>{{"name", "web"}};
  }));
  EXPECT_EQ(host.daemon().silent_since, "");
  start_vm(machine.machine(), toolstack, 6, "x", "db");
  ASSERT_EQ(write(toolstack, "/local/domain/5/control/shutdown", std::string(200, 'x')), "");
  ASSERT_TRUE(shows(host, [](const Domains& domains) {
    const auto& nodes = domains.at(5).nodes;
    return domains.size() == 2 && nodes.contains("control/shutdown") &&
           nodes.at("control/shutdown").size() == 128;
  }));
  // The end of an incoming migration on XCP-ng.
  machine.set_handle(6, {0xf1});
  ASSERT_EQ(write(toolstack, "/local/domain/6/vm", "/vm/final"), "");
  ASSERT_TRUE(shows(host, [](const Domains& domains) { return domains.at(6).vm == "/vm/final"; }));
  machine.destroy(5);
  ASSERT_TRUE(shows(host, [](const Domains& domains) { return !domains.contains(5); }));
}

TEST(HostDomains, FollowsTheStockDaemon) {
  FakeMachine machine;
  const TempDir dir;
  const StockDaemon daemon = StockDaemon::start_c(dir.path(), "", machine.dir());
  follow(machine, daemon.socket_path());
}

TEST(HostDomains, FollowsOxenstored) {
  FakeMachine machine;
  const TempDir dir;
  const StockDaemon daemon = StockDaemon::start_oxenstored(dir.path(), "", machine.dir());
  follow(machine, daemon.socket_path());
}

TEST(HostDomains, FollowsVxenstoredWhateverHappensToIt) {
  FakeMachine machine;
  VxenstoredProcess daemon({.machine = machine.dir()});
  follow(machine, daemon.socket_path());
  HostDomains host({"name"});
  ASSERT_TRUE(shows(host, [](const Domains& domains) { return domains.size() == 1; }));
  daemon.kill9();
  ASSERT_TRUE(eventually([&] { return !host.daemon().silent_since.empty(); }));
  EXPECT_FALSE(host.take());  // nobody says that the VMs are gone
  daemon.restart();
  ASSERT_TRUE(shows(host, [](const Domains& domains) { return domains.at(6).vm == "/vm/final"; }));
  EXPECT_EQ(host.daemon().silent_since, "");
}

TEST(HostDomains, AGuestThatWritesWithoutEndCostsOneLookASecond) {
  FakeMachine machine;
  VxenstoredProcess daemon({.machine = machine.dir()});
  setenv("XENSTORED_PATH", daemon.socket_path().c_str(), 1);
  WireClient toolstack(daemon.socket_path());
  start_vm(machine.machine(), toolstack, 5, "x", "web");
  HostDomains host({"name"});
  int looks = 0;
  const auto until = std::chrono::steady_clock::now() + std::chrono::milliseconds(2'500);
  // A busy machine may need longer for the first look.
  const auto end = [&] { return looks == 0 ? until + kPatience : until; };
  for (int i = 0; std::chrono::steady_clock::now() < end(); ++i) {
    ASSERT_EQ(write(toolstack, "/local/domain/5/name", std::to_string(i)), "");
    looks += host.take() ? 1 : 0;
  }
  EXPECT_GE(looks, 1);
  EXPECT_LE(looks, 4);
}

}  // namespace
}  // namespace vxs::test
