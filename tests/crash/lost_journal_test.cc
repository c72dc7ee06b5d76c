// The journal is lost while guests run: tree and permissions come from Git, and who has them is
// known by the nodes of the toolstack.
#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <chrono>
#include <filesystem>
#include <map>
#include <memory>
#include <string>

#include "tests/support/fake_guest.hh"
#include "tests/support/fake_machine.hh"
#include "tests/support/patience.hh"
#include "tests/support/requests.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/wire_client.hh"

namespace vxs::test {
namespace {

using namespace std::chrono_literals;
using support::Event;
using support::FakeGuest;
using support::read;
using support::VxenstoredProcess;
using support::WireClient;
using support::write;
using support::zstrings;
using testing::ElementsAre;

class LostJournal : public testing::Test {
 protected:
  // What libxl writes, with the permissions that it gives.
  FakeGuest& add_guest(std::uint32_t domid) {
    WireClient dom0(daemon_.socket_path());
    const fakexen::Domain domain = machine_.create_domain(domid);
    auto& guest = guests_[domid] = std::make_unique<FakeGuest>(machine_.machine(), domid);
    const std::string home = fmt::format("/local/domain/{}", domid);
    const auto make = [&](const std::string& path, const std::string& value, const auto&... perms) {
      EXPECT_EQ(write(dom0, path, value), "");
      EXPECT_EQ(dom0.call(support::kSetPerms, zstrings({path, perms...})).error(), "");
    };
    const std::string number = std::to_string(domid);
    make(home, "", "n0", "r" + number);
    std::string uuid;
    for (std::size_t i = 0; i < domain.handle.size(); ++i) {
      uuid += fmt::format("{}{:02x}", i == 4 || i == 6 || i == 8 || i == 10 ? "-" : "",
                          domain.handle[i]);
    }
    make(home + "/vm", "/vm/" + uuid, "n0", "r" + number);
    make(home + "/store/port", std::to_string(guest->port()), "n0", "r" + number);
    make(home + "/device", "", "n" + number);
    EXPECT_EQ(dom0.call(support::kIntroduce, guest->introduction()).error(), "");
    EXPECT_EQ(write(*guest, "device/mine", number), "");
    return *guest;
  }
  void expect_served(FakeGuest& guest) {
    EXPECT_EQ(read(guest, "device/mine"), std::to_string(guest.domid()));
    EXPECT_EQ(write(guest, "device/more", "x"), "");
    EXPECT_EQ(guest.call(support::kWatch, zstrings({"device/more", "t"})).error(), "");
    (void)guest.drain();
    WireClient dom0(daemon_.socket_path());
    EXPECT_EQ(write(dom0, fmt::format("/local/domain/{}/device/more", guest.domid()), "y"), "");
    EXPECT_THAT(guest.drain(50ms), ElementsAre(Event{"device/more", "t"}));
    EXPECT_EQ(guest.call(support::kUnwatch, zstrings({"device/more", "t"})).error(), "");
  }
  void TearDown() override {
    if (HasFailure()) std::printf("the daemons said:\n%s\n", daemon_.output().c_str());
  }

  support::FakeMachine machine_;
  VxenstoredProcess daemon_{
      {.args = {"--on-reboot", "restore"}, .parent_dir = "/dev/shm", .machine = machine_.dir()}};
  std::map<std::uint32_t, std::unique_ptr<FakeGuest>> guests_;
};

// Bug: all nodes of all guests that ran were removed, and nobody was told.
TEST_F(LostJournal, Bug_WhoRunsKeepsWhatItOwnsAndTheOthersAreBuried) {
  FakeGuest& five = add_guest(5);
  for (const std::uint32_t domid : {6U, 7U}) (void)add_guest(domid);
  ASSERT_EQ(daemon_.terminate(), 0);
  for (const std::uint32_t domid : {6U, 7U}) {
    guests_.erase(domid);
    machine_.destroy(domid);
    ASSERT_TRUE(machine_.gone(domid));
  }
  machine_.create_domain(6);  // another one with its number
  std::filesystem::remove_all(daemon_.journal_dir());
  for (const char* const start : {"without a journal", "the next one"}) {
    SCOPED_TRACE(start);
    daemon_.restart();
    expect_served(five);
    WireClient dom0(daemon_.socket_path());
    EXPECT_EQ(read(dom0, "/local/domain/6/device"), "ENOENT");
    EXPECT_EQ(read(dom0, "/local/domain/7/device"), "ENOENT");
    // The log is awaited before the next start, because a kill loses the lines that are queued.
    for (const char* const words :
         {"adopted 1 running domain missing", "removed 2 orphaned nodes of dom6",
          "removed 2 orphaned nodes of dom7"}) {
      const auto is_said = [&] { return daemon_.output().find(words) != std::string::npos; };
      ASSERT_TRUE(support::eventually(is_said)) << words;
    }
  }
  machine_.destroy(5);
  EXPECT_TRUE(machine_.gone(5));
  WireClient dom0(daemon_.socket_path());
  EXPECT_EQ(read(dom0, "/local/domain/5/device"), "ENOENT");
}

// Bug: the same where a daemon had been started without Xen once, which keeps no domains in mind.
TEST_F(LostJournal, Bug_AStartWithoutXenInBetweenCostsNobodyItsNodes) {
  FakeGuest& five = add_guest(5);
  ASSERT_EQ(daemon_.terminate(), 0);
  const std::string machine = std::exchange(daemon_.options().machine, "");
  daemon_.restart();
  ASSERT_EQ(daemon_.terminate(), 0);
  daemon_.options().machine = machine;
  daemon_.restart();
  expect_served(five);
}

}  // namespace
}  // namespace vxs::test
