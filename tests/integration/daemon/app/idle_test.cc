// Tests that an idle daemon still does the work that no event announces. A short watchdog timeout
// shortens the daemon's ten-second timer to a third of that timeout.
//
// IDs such as A27 in test names refer to docs/internals/conformance.md.
#include <gtest/gtest.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <filesystem>
#include <string>
#include <thread>

#include "tests/support/contents.hh"
#include "tests/support/eventually.hh"
#include "tests/support/fake_guest.hh"
#include "tests/support/fake_machine.hh"
#include "tests/support/requests.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/wire_client.hh"

namespace vxs::test {
namespace {

using namespace support;

class IdleDaemon : public testing::Test {
 protected:
  static constexpr std::chrono::milliseconds kWatchdog{4500};

  VxenstoredOptions options() {
    VxenstoredOptions result;
    result.parent_dir = "/dev/shm";
    result.machine = machine_.dir();
    result.args = {"--watchdog", std::to_string(kWatchdog.count()) + "ms"};
    return result;
  }

  FakeMachine machine_;
  VxenstoredProcess daemon_{options()};
};

TEST_F(IdleDaemon, A27_FindsRequestWithLostNotification) {
  machine_.create_domain(1);
  WireClient dom0(daemon_.socket_path());
  ASSERT_EQ(create_domain_path(dom0, 1), "");
  FakeGuest guest(machine_.machine(), 1);
  ASSERT_EQ(dom0.call(kIntroduce, guest.introduce_payload()).error(), "");
  ASSERT_EQ(guest.call(kGetDomainPath, zstrings({"1"})).error(), "");
  const std::string request =
      encode({.type = kGetDomainPath, .req_id = 7, .tx_id = 0, .payload = zstrings({"1"})});
  ASSERT_EQ(guest.send_some(request, true), request.size());
  EXPECT_EQ(guest.reply().req_id, 7U);
}

TEST_F(IdleDaemon, PublishesSingleChangeWithoutReader) {
  const std::string main_ref = daemon_.history_dir() + "/refs/heads/main";
  ASSERT_TRUE(eventually([&] { return std::filesystem::exists(main_ref); }));
  const std::string before = contents(main_ref);
  WireClient dom0(daemon_.socket_path());
  ASSERT_EQ(write(dom0, "/a", "1"), "");
  EXPECT_TRUE(eventually([&] { return contents(main_ref) != before; }));
}

TEST_F(IdleDaemon, WritesOneEarlyCheckpointAndThenWaitsForFullTrigger) {
  const auto newest_checkpoint = [this] {
    std::string newest;
    for (const auto& file : std::filesystem::directory_iterator(daemon_.journal_dir())) {
      const std::string name = file.path().filename();
      if (name.starts_with("checkpoint-") && !name.ends_with(".tmp"))
        newest = std::max(newest, name);
    }
    return newest;
  };
  WireClient dom0(daemon_.socket_path());
  const auto write_kib = [&dom0](int kib) {
    for (int i = 0; i < kib; ++i) {
      ASSERT_EQ(write(dom0, "/a", std::to_string(i) + std::string(1024, 'x')), "");
    }
  };
  const std::string initial = newest_checkpoint();
  const auto start = std::chrono::steady_clock::now();
  write_kib(300);
  ASSERT_TRUE(eventually([&] { return newest_checkpoint() != initial; }));
  const std::string early = newest_checkpoint();
  write_kib(300);
  // Delay: includes a periodic check, which must not write a checkpoint.
  std::this_thread::sleep_for(kWatchdog / 2);
  if (std::chrono::steady_clock::now() - start < std::chrono::seconds(50)) {
    EXPECT_EQ(newest_checkpoint(), early);
  }
  write_kib(800);
  EXPECT_TRUE(eventually([&] { return newest_checkpoint() != early; }));
}

TEST_F(IdleDaemon, FeedsWatchdogAndRestoresSocket) {
  const pid_t pid = daemon_.daemon_pid();
  // Delay: exceeds the watchdog timeout.
  std::this_thread::sleep_for(kWatchdog + std::chrono::milliseconds(500));
  ASSERT_EQ(::unlink(daemon_.socket_path().c_str()), 0);
  EXPECT_TRUE(eventually([&] { return std::filesystem::exists(daemon_.socket_path()); }));
  EXPECT_EQ(daemon_.daemon_pid(), pid) << daemon_.output();
}

}  // namespace
}  // namespace vxs::test
