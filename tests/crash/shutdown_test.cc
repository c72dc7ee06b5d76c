// Tests that changes made during a clean shutdown are as durable as earlier ones.
#include <gtest/gtest.h>

#include <chrono>
#include <memory>
#include <string>
#include <thread>
#include <vector>

#include "tests/support/fake_guest.hh"
#include "tests/support/fake_machine.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/wire_client.hh"

namespace vxs::support {
namespace {

// Regression test: domains that were destroyed while the history was catching up produced records
// that were never flushed, so the final checkpoint was not written.
TEST(Shutdown, Bug_FlushesRecordsAddedWhileHistoryCatchesUp) {
  constexpr std::uint32_t kGuests = 60;
  FakeMachine machine;
  VxenstoredProcess daemon({.machine = machine.dir()});
  {
    WireClient dom0(daemon.socket_path());
    for (std::uint32_t domid = 1; domid <= kGuests; ++domid) {
      machine.create_domain(domid);
      const FakeGuest guest(machine.machine(), domid);
      ASSERT_EQ(dom0.call(kIntroduce, guest.introduce_payload()).error(), "");
    }
  }
  std::thread toolstack([&] {
    for (std::uint32_t domid = 1; domid <= kGuests; ++domid) {
      machine.destroy(domid);
      // Delay: spreads the records over the shutdown.
      std::this_thread::sleep_for(std::chrono::milliseconds(5));
    }
  });
  const auto status = daemon.terminate();
  toolstack.join();
  EXPECT_EQ(status, 0);
  EXPECT_EQ(daemon.output().find("are not durable"), std::string::npos) << daemon.output();
}

}  // namespace
}  // namespace vxs::support
