// Tests the loss of the journal while guests are running. The tree and its permissions are restored
// from the history, and running domains are identified by the nodes that the toolstack wrote.
#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <chrono>
#include <filesystem>
#include <map>
#include <memory>
#include <string>

#include "tests/support/eventually.hh"
#include "tests/support/fake_guest.hh"
#include "tests/support/fake_machine.hh"
#include "tests/support/requests.hh"
#include "tests/support/shared_memory.hh"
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

class LostJournalWithGuests : public testing::Test {
 protected:
  // Creates and introduces a guest, with the nodes and permissions that libxl would write.
  FakeGuest& add_guest(std::uint32_t domid) {
    WireClient dom0(daemon_.socket_path());
    const fakexen::Domain domain = machine_.create_domain(domid);
    auto& guest = guests_[domid] = std::make_unique<FakeGuest>(machine_.machine(), domid);
    const std::string domain_path = fmt::format("/local/domain/{}", domid);
    const auto create_node = [&](const std::string& path, const std::string& value,
                                 const auto&... perms) {
      EXPECT_EQ(write(dom0, path, value), "");
      EXPECT_EQ(dom0.call(support::kSetPerms, zstrings({path, perms...})).error(), "");
    };
    const std::string number = std::to_string(domid);
    create_node(domain_path, "", "n0", "r" + number);
    std::string uuid;
    for (std::size_t i = 0; i < domain.handle.size(); ++i) {
      uuid += fmt::format("{}{:02x}", i == 4 || i == 6 || i == 8 || i == 10 ? "-" : "",
                          domain.handle[i]);
    }
    create_node(domain_path + "/vm", "/vm/" + uuid, "n0", "r" + number);
    create_node(domain_path + "/store/port", std::to_string(guest->port()), "n0", "r" + number);
    create_node(domain_path + "/device", "", "n" + number);
    EXPECT_EQ(dom0.call(support::kIntroduce, guest->introduce_payload()).error(), "");
    EXPECT_EQ(write(*guest, "device/node", number), "");
    return *guest;
  }
  void expect_served(FakeGuest& guest) {
    EXPECT_EQ(read(guest, "device/node"), std::to_string(guest.domid()));
    EXPECT_EQ(write(guest, "device/more", "x"), "");
    EXPECT_EQ(guest.call(support::kWatch, zstrings({"device/more", "t"})).error(), "");
    (void)guest.drain();
    WireClient dom0(daemon_.socket_path());
    EXPECT_EQ(write(dom0, fmt::format("/local/domain/{}/device/more", guest.domid()), "y"), "");
    EXPECT_THAT(guest.drain(50ms), ElementsAre(Event{"device/more", "t"}));
    EXPECT_EQ(guest.call(support::kUnwatch, zstrings({"device/more", "t"})).error(), "");
  }
  void TearDown() override {
    if (HasFailure()) std::printf("daemon output:\n%s\n", daemon_.output().c_str());
  }

  support::FakeMachine machine_;
  VxenstoredProcess daemon_{{.args = {"--on-reboot", "restore"},
                             .parent_dir = support::scratch_parent(),
                             .machine = machine_.dir()}};
  std::map<std::uint32_t, std::unique_ptr<FakeGuest>> guests_;
};

// Regression test: after the journal was lost, the nodes of all running guests were silently
// removed.
TEST_F(LostJournalWithGuests, Bug_KeepsNodesOfRunningDomainsAndRemovesOrphans) {
  FakeGuest& guest5 = add_guest(5);
  for (const std::uint32_t domid : {6U, 7U}) (void)add_guest(domid);
  ASSERT_EQ(daemon_.terminate(), 0);
  for (const std::uint32_t domid : {6U, 7U}) {
    guests_.erase(domid);
    machine_.destroy(domid);
    ASSERT_TRUE(machine_.wait_until_gone(domid));
  }
  machine_.create_domain(6);  // A new domain reuses the domid.
  std::filesystem::remove_all(daemon_.journal_dir());
  for (const char* const start : {"start without a journal", "second start"}) {
    SCOPED_TRACE(start);
    daemon_.restart();
    expect_served(guest5);
    WireClient dom0(daemon_.socket_path());
    EXPECT_EQ(read(dom0, "/local/domain/6/device"), "ENOENT");
    EXPECT_EQ(read(dom0, "/local/domain/7/device"), "ENOENT");
    // Wait for the messages before the next restart, because a kill loses queued log lines.
    for (const char* const message :
         {"adopted 1 running domain missing", "removed 2 orphaned nodes of dom6",
          "removed 2 orphaned nodes of dom7"}) {
      const auto is_logged = [&] { return daemon_.output().find(message) != std::string::npos; };
      ASSERT_TRUE(support::eventually(is_logged)) << message;
    }
  }
  machine_.destroy(5);
  EXPECT_TRUE(machine_.wait_until_gone(5));
  WireClient dom0(daemon_.socket_path());
  EXPECT_EQ(read(dom0, "/local/domain/5/device"), "ENOENT");
}

// Regression test: the nodes of running guests were removed if the previous daemon had run without
// Xen, because such a daemon does not track domains.
TEST_F(LostJournalWithGuests, Bug_KeepsGuestNodesAcrossStartWithoutXen) {
  FakeGuest& guest5 = add_guest(5);
  ASSERT_EQ(daemon_.terminate(), 0);
  const std::string machine = std::exchange(daemon_.options().machine, "");
  daemon_.restart();
  ASSERT_EQ(daemon_.terminate(), 0);
  daemon_.options().machine = machine;
  daemon_.restart();
  expect_served(guest5);
}

}  // namespace
}  // namespace vxs::test
