// Tests DomainMonitor against C xenstored, oxenstored and vxenstored.
#include <gmock/gmock.h>

#include <cstdlib>
#include <functional>

#include "replication/vms/domain_monitor.hh"
#include "tests/support/eventually.hh"
#include "tests/support/fake_machine.hh"
#include "tests/support/replication/fake_toolstack.hh"
#include "tests/support/requests.hh"
#include "tests/support/stock_daemon.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/wire_client.hh"

namespace vxs::test {
namespace {

using namespace support;
using replication::DomainMonitor;
using replication::Domains;

// Waits for an update that satisfies `condition`. Returns false on timeout.
bool wait_for_domains(DomainMonitor& monitor,
                      const std::function<bool(const Domains&)>& condition) {
  return eventually([&] {
    const auto domains = monitor.take_update();
    return domains && condition(*domains);
  });
}

// Creates, modifies and destroys VMs, and checks that a monitor reports each change.
void check_tracks_vms(FakeMachine& machine, const std::string& socket) {
  setenv("XENSTORED_PATH", socket.c_str(), 1);
  WireClient toolstack(socket);
  start_vm(machine.machine(), toolstack, 5, "x", "web");
  // The monitor must ignore dom0 and a VM that is only partially set up.
  ASSERT_EQ(write(toolstack, "/local/domain/7/name", "later"), "");
  ASSERT_EQ(write(toolstack, "/local/domain/0/name", "Domain-0"), "");
  DomainMonitor monitor;
  ASSERT_TRUE(wait_for_domains(monitor, [](const Domains& domains) {
    return domains.size() == 1 && domains.at(5).vm == "/vm/x" && domains.at(5).name == "web";
  }));
  EXPECT_EQ(monitor.daemon_status().unreachable_since, "");
  start_vm(machine.machine(), toolstack, 6, "x", "db");
  ASSERT_EQ(write(toolstack, "/local/domain/5/name", std::string(200, 'x')), "");
  ASSERT_TRUE(wait_for_domains(monitor, [](const Domains& domains) {
    return domains.size() == 2 && domains.at(5).name.size() == 128;
  }));
  // block-pool attaches a disk.
  const std::string backend = "/local/domain/0/backend/vbd/6/51712";
  ASSERT_EQ(write(toolstack, "/libxl/6/device/vbd/51712/backend", backend), "");
  ASSERT_EQ(write(toolstack, "/libxl/6/device/vbd/51712/mode", "w"), "");
  ASSERT_EQ(write(toolstack, backend + "/pool-disk", "name-db"), "");
  ASSERT_EQ(write(toolstack, backend + "/physical-device", "7:0"), "");
  // XCP-ng changes the UUID at the end of an incoming migration.
  machine.set_handle(6, {0xf1});
  ASSERT_EQ(write(toolstack, "/local/domain/6/vm", "/vm/final"), "");
  ASSERT_TRUE(wait_for_domains(monitor, [](const Domains& domains) {
    return domains.at(6).vm == "/vm/final" && domains.at(6).pool_disks.contains("name-db") &&
           domains.at(6).disks == std::vector<std::string>{"name-db"};
  }));
  machine.destroy(5);
  ASSERT_TRUE(
      wait_for_domains(monitor, [](const Domains& domains) { return !domains.contains(5); }));
}

TEST(DomainMonitorTest, TracksVmsOnCXenstored) {
  FakeMachine machine;
  const TempDir dir;
  const StockDaemon daemon = StockDaemon::start_c(dir.path(), "", machine.dir());
  check_tracks_vms(machine, daemon.socket_path());
}

TEST(DomainMonitorTest, TracksVmsOnOxenstored) {
  FakeMachine machine;
  const TempDir dir;
  const StockDaemon daemon = StockDaemon::start_oxenstored(dir.path(), "", machine.dir());
  check_tracks_vms(machine, daemon.socket_path());
}

TEST(DomainMonitorTest, TracksVmsOnVxenstoredAcrossCrash) {
  FakeMachine machine;
  VxenstoredProcess daemon({.machine = machine.dir()});
  check_tracks_vms(machine, daemon.socket_path());
  DomainMonitor monitor;
  ASSERT_TRUE(
      wait_for_domains(monitor, [](const Domains& domains) { return domains.size() == 1; }));
  daemon.kill9();
  ASSERT_TRUE(eventually([&] { return !monitor.daemon_status().unreachable_since.empty(); }));
  EXPECT_FALSE(monitor.take_update());  // an outage must not be reported as an empty VM list
  daemon.restart();
  ASSERT_TRUE(wait_for_domains(
      monitor, [](const Domains& domains) { return domains.at(6).vm == "/vm/final"; }));
  EXPECT_EQ(monitor.daemon_status().unreachable_since, "");
}

TEST(DomainMonitorTest, ScansOncePerSecondUnderContinuousWrites) {
  FakeMachine machine;
  VxenstoredProcess daemon({.machine = machine.dir()});
  setenv("XENSTORED_PATH", daemon.socket_path().c_str(), 1);
  WireClient toolstack(daemon.socket_path());
  start_vm(machine.machine(), toolstack, 5, "x", "web");
  DomainMonitor monitor;
  int scans = 0;
  const auto end_time = std::chrono::steady_clock::now() + std::chrono::milliseconds(2'500);
  // On a loaded machine, the first scan may take longer.
  const auto deadline = [&] { return scans == 0 ? end_time + kDefaultTimeout : end_time; };
  for (int i = 0; std::chrono::steady_clock::now() < deadline(); ++i) {
    ASSERT_EQ(write(toolstack, "/local/domain/5/name", std::to_string(i)), "");
    scans += monitor.take_update() ? 1 : 0;
  }
  EXPECT_GE(scans, 1);
  EXPECT_LE(scans, 4);
}

}  // namespace
}  // namespace vxs::test
