// Tests the fake-guest program against C xenstored. Well-behaved guests in separate processes must
// be served while other guests abuse their rings.
#include <gtest/gtest.h>
#include <sys/wait.h>

#include <optional>
#include <vector>

#include "tests/support/child_process.hh"
#include "tests/support/contents.hh"
#include "tests/support/daemon_ready.hh"
#include "tests/support/fake_guest.hh"
#include "tests/support/fake_machine.hh"
#include "tests/support/requests.hh"
#include "tests/support/stock_daemon.hh"
#include "tests/support/wire_client.hh"

namespace vxs::fakexen {
namespace {

using namespace support;

class FakeGuestProgram : public ::testing::Test {
 protected:
  void SetUp() override { daemon_.emplace(StockDaemon::start_c(dir_.path(), "", machine_.dir())); }

  // Creates a domain and its domain path, introduces it, and starts fake-guest for it.
  ChildProcess start_guest(uint32_t domid, const std::string& mode, const std::string& seconds) {
    machine_.create_domain(domid);
    WireClient dom0(daemon_->socket_path());
    EXPECT_EQ(create_domain_path(dom0, domid), "");
    const std::string domid_text = std::to_string(domid);
    const FakeGuest ring(machine_.machine(), domid);
    EXPECT_FALSE(dom0.call(kIntroduce, ring.introduce_payload()).is_error());
    Command command;
    command.argv = {required_env("VXS_BUILD_DIR") + "/tests/bin/fake-guest",
                    "--machine",
                    machine_.dir(),
                    "--domid",
                    domid_text,
                    "--mode",
                    mode,
                    "--seconds",
                    seconds,
                    "--seed",
                    domid_text};
    command.output = output_path(domid);
    return ChildProcess(command);
  }
  [[nodiscard]] std::string output_path(uint32_t domid) const {
    return dir_.path() + "/guest." + std::to_string(domid);
  }
  [[nodiscard]] std::string read_output(uint32_t domid) const {
    return support::contents(output_path(domid));
  }
  static bool succeeded(ChildProcess& process) {
    const auto status = process.wait(support::kDefaultTimeout);
    return status && WIFEXITED(*status) && WEXITSTATUS(*status) == 0;
  }

  FakeMachine machine_;
  TempDir dir_;
  std::optional<StockDaemon> daemon_;
};

TEST_F(FakeGuestProgram, BusyGuestProcessesReceiveCorrectReplies) {
  std::vector<ChildProcess> guests;
  for (uint32_t domid = 1; domid <= 3; ++domid) guests.push_back(start_guest(domid, "busy", "0.5"));
  for (uint32_t domid = 1; domid <= 3; ++domid) {
    EXPECT_TRUE(succeeded(guests[domid - 1])) << read_output(domid);
    EXPECT_EQ(read_output(domid).find("requests "), 0U) << read_output(domid);
  }
}

TEST_F(FakeGuestProgram, HostileGuestsDoNotBlockOtherClients) {
  std::vector<ChildProcess> hostile;
  uint32_t domid = 1;
  for (const char* mode : {"indices", "overlong", "noise", "no-read"}) {
    hostile.push_back(start_guest(domid++, mode, "0.5"));
  }
  ChildProcess busy = start_guest(domid, "busy", "0.5");
  EXPECT_TRUE(succeeded(busy)) << read_output(domid);
  for (ChildProcess& process : hostile) EXPECT_TRUE(succeeded(process));
  EXPECT_FALSE(WireClient(daemon_->socket_path()).call(kRead, zstrings({"/"})).is_error());
}

TEST_F(FakeGuestProgram, BusyGuestFailsWhenDaemonIsKilled) {
  ChildProcess busy = start_guest(1, "busy", "60");
  daemon_->process().kill9();
  machine_.destroy(1);  // otherwise the guest would wait 10 s for its reply
  const auto status = busy.wait(support::kDefaultTimeout);
  ASSERT_TRUE(status);
  EXPECT_EQ(WEXITSTATUS(*status), 1) << read_output(1);
}

TEST_F(FakeGuestProgram, MachineRemainsUsableAfterGuestIsKilled) {
  for (uint32_t domid = 1; domid <= 5; ++domid) {
    ChildProcess busy = start_guest(domid, "busy", "60");
    WireClient dom0(daemon_->socket_path());
    const std::string home = zstrings({"/local/domain/" + std::to_string(domid)});
    ASSERT_TRUE(eventually([&] { return !dom0.call(kDirectory, home).payload.empty(); }));
    busy.kill9();
  }
  ChildProcess last = start_guest(6, "busy", "0.2");
  EXPECT_TRUE(succeeded(last)) << read_output(6);
}

}  // namespace
}  // namespace vxs::fakexen
