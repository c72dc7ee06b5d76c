// Tests for a hot swap from the packaged C xenstored to this build (H4..H12).
//
// IDs such as H7 in test names refer to docs/internals/conformance.md.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <csignal>
#include <filesystem>
#include <fstream>

#include "tests/integration/daemon/update/swap/swap_fixture.hh"
#include "tests/support/eventually.hh"

namespace vxs::test {
namespace {

using namespace std::chrono_literals;
using support::Event;
using support::FakeGuest;
using support::Frame;
using support::WireClient;
using support::zstrings;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;

class TakeOver : public SwapFixture {
 protected:
  void swap(const std::vector<std::string>& start_args = {}) {
    WireClient requester = client();
    ASSERT_EQ(live_update(requester, vxenstored_binary(), start_args), "OK");
    EXPECT_EQ(program(), std::filesystem::canonical(vxenstored_binary()).string());
    EXPECT_EQ(read(requester, "/tool/xenstored"), "") << "the requester should stay connected";
  }
  [[nodiscard]] std::string stream_path() const { return dir() + "/state_dump"; }
};

TEST_F(TakeOver, H7_PreservesPidConnectionsAndNodes) {
  WireClient conn = client();
  ASSERT_EQ(write(conn, "/a/b", "1"), "");
  ASSERT_EQ(conn.call(support::kSetPerms, zstrings({"/a/b", "n0", "r3"})).error(), "");
  const pid_t before = pid();
  swap();
  EXPECT_EQ(pid(), before);
  EXPECT_EQ(::kill(before, 0), 0);
  EXPECT_EQ(read(conn, "/a/b"), "1");
  EXPECT_EQ(conn.call(support::kGetPerms, zstrings({"/a/b"})).payload, zstrings({"n0", "r3"}));
  EXPECT_EQ(write(conn, "/a/c", "2"), "");
  EXPECT_EQ(read(conn, "/a/c"), "2");
  WireClient late_client = client();
  EXPECT_EQ(read(late_client, "/a/c"), "2");
  std::ifstream file(dir() + "/stock.pid");
  pid_t pid_in_file = 0;
  file >> pid_in_file;
  EXPECT_EQ(pid_in_file, before);
}

TEST_F(TakeOver, H7_RemovesStateDumpOnceServing) {
  swap();
  EXPECT_TRUE(support::eventually([&] { return !std::filesystem::exists(stream_path()); }));
}

TEST_F(TakeOver, TransferredStateSurvivesDaemonKill) {
  WireClient conn = client();
  ASSERT_EQ(write(conn, "/a", "1"), "");
  ASSERT_EQ(conn.call(support::kWatch, zstrings({"/a", "t"})).error(), "");
  swap();
  (void)conn.drain();
  for (int i = 0; i < 3; ++i) {
    const pid_t daemon = daemon_pid();
    ASSERT_EQ(::kill(daemon, SIGKILL), 0);
    EXPECT_EQ(write(conn, "/a", std::to_string(i)), "");
    EXPECT_EQ(read(conn, "/a"), std::to_string(i));
    EXPECT_THAT(conn.drain(), testing::Contains(Event{"/a", "t"}));
  }
}

TEST_F(TakeOver, PreservesWatches) {
  WireClient watcher = client();
  WireClient writer = client();
  ASSERT_EQ(watcher.call(support::kWatch, zstrings({"/w", "one"})).error(), "");
  ASSERT_EQ(watcher.call(support::kWatch, zstrings({"/w/deep", "two"})).error(), "");
  ASSERT_EQ(watcher.call(support::kWatch, zstrings({"@releaseDomain", "three"})).error(), "");
  ASSERT_EQ(watcher.drain().size(), 3U);
  swap();
  EXPECT_THAT(watcher.drain(), IsEmpty()) << "the swap should not fire watches";
  ASSERT_EQ(write(writer, "/w/deep/x", "1"), "");
  EXPECT_THAT(watcher.drain(20ms),
              ElementsAre(Event{"/w/deep/x", "one"}, Event{"/w/deep/x", "two"}));
  EXPECT_EQ(watcher.call(support::kUnwatch, zstrings({"/w", "one"})).error(), "");
  EXPECT_EQ(watcher.call(support::kWatch, zstrings({"/w/deep", "two"})).error(), "EEXIST");
}

TEST_F(TakeOver, DeliversUnreadEvents) {
  WireClient slow_reader = client();
  WireClient writer = client();
  ASSERT_EQ(slow_reader.call(support::kWatch, zstrings({"/e", "t"})).error(), "");
  (void)slow_reader.drain();
  for (int i = 0; i < 50; ++i) ASSERT_EQ(write(writer, "/e/" + std::to_string(i), "x"), "");
  swap();
  for (int i = 50; i < 60; ++i) ASSERT_EQ(write(writer, "/e/" + std::to_string(i), "x"), "");
  const auto events = slow_reader.drain(50ms);
  ASSERT_EQ(events.size(), 60U);
  for (std::size_t i = 0; i < events.size(); ++i) {
    EXPECT_EQ(events[i], (Event{"/e/" + std::to_string(i), "t"}));
  }
}

TEST_F(TakeOver, H9_CompletesPartialRequest) {
  const std::string frame = support::encode(
      {.type = support::kWrite, .req_id = 7, .tx_id = 0, .payload = zstrings({"/half"}) + "whole"});
  std::vector<WireClient> clients;
  const std::vector<std::size_t> cuts{1, 15, 17, frame.size() - 1};
  for (const std::size_t cut : cuts) {
    clients.push_back(client());
    clients.back().send_bytes(std::string_view(frame).substr(0, cut));
    clients.back().wait_until_consumed();
  }
  swap();
  for (std::size_t i = 0; i < cuts.size(); ++i) {
    clients[i].send_bytes(std::string_view(frame).substr(cuts[i]));
    const Frame reply = clients[i].reply();
    EXPECT_EQ(reply.req_id, 7U);
    EXPECT_EQ(reply.error(), "");
    EXPECT_EQ(read(clients[i], "/half"), "whole");
  }
}

TEST_F(TakeOver, H5_WaitsForOpenTransaction) {
  WireClient owner = client();
  const auto start = owner.call(support::kTransactionStart, zstrings({""}));
  const auto tx = static_cast<std::uint32_t>(std::stoul(start.payload));
  WireClient requester = client();
  EXPECT_THAT(live_update(requester, vxenstored_binary(), {"-t", "1"}),
              HasSubstr("Domains with long running transactions:"));
  EXPECT_EQ(program(), stock_binary());
  EXPECT_EQ(write(owner, "/t", "1", tx), "");
  EXPECT_EQ(owner.call(support::kTransactionEnd, zstrings({"T"}), tx).error(), "");
  swap({"-t", "1"});
  EXPECT_EQ(read(owner, "/t"), "1");
}

TEST_F(TakeOver, H5_ForcedUpdateDropsTransactionsAndDoesNotReuseIds) {
  WireClient owner = client();
  const auto start = owner.call(support::kTransactionStart, zstrings({""}));
  const auto old_tx = static_cast<std::uint32_t>(std::stoul(start.payload));
  ASSERT_EQ(write(owner, "/lost", "1", old_tx), "");
  swap({"-t", "1", "-F"});
  const auto second_start = owner.call(support::kTransactionStart, zstrings({""}));
  EXPECT_NE(static_cast<std::uint32_t>(std::stoul(second_start.payload)), old_tx);
  EXPECT_EQ(write(owner, "/lost", "1", old_tx), "ENOENT");
  EXPECT_EQ(owner.call(support::kTransactionEnd, zstrings({"T"}), old_tx).error(), "ENOENT");
  EXPECT_EQ(read(owner, "/lost"), "ENOENT");
}

TEST_F(TakeOver, PreservesGuestRings) {
  FakeGuest kernel(machine().machine(), 0);
  FakeGuest dom3 = guest(3);
  FakeGuest dom7 = guest(7);
  ASSERT_EQ(write(dom3, "name", "three"), "");
  ASSERT_EQ(dom3.call(support::kWatch, zstrings({"device", "d"})).error(), "");
  ASSERT_THAT(dom3.drain(), ElementsAre(Event{"device", "d"}));
  ASSERT_EQ(write(kernel, "/k", "kernel"), "");
  WireClient dom0 = client();
  ASSERT_EQ(dom0.call(support::kWatch, zstrings({"@releaseDomain", "r"})).error(), "");
  ASSERT_EQ(dom0.drain().size(), 1U);
  swap();
  EXPECT_EQ(read(dom3, "name"), "three");
  EXPECT_EQ(read(dom7, "/local/domain/3/name"), "EACCES");
  EXPECT_EQ(read(kernel, "/k"), "kernel");
  ASSERT_EQ(write(dom0, "/local/domain/3/device/vif", "0"), "");
  EXPECT_THAT(dom3.drain(50ms), ElementsAre(Event{"device/vif", "d"}));
  EXPECT_EQ(dom0.call(support::kIsDomainIntroduced, zstrings({"7"})).payload, zstrings({"T"}));
  EXPECT_THAT(dom0.drain(), IsEmpty()) << "no domain was destroyed";
  machine().destroy(7);
  EXPECT_TRUE(machine().wait_until_gone(7));
  dom0.wait_for_event();
  EXPECT_THAT(dom0.drain(100ms), ElementsAre(Event{"@releaseDomain", "r"}));
  EXPECT_EQ(read(dom0, "/local/domain/7"), "ENOENT");
}

TEST_F(TakeOver, Bug_SkipsWatchOnInvalidSpecialName) {
  FakeGuest dom3 = guest(3);
  (void)dom3.call(support::kWatch, zstrings({"@a b", "t"}));  // Accepted before Xen 4.18.
  ASSERT_EQ(dom3.call(support::kWatch, zstrings({"w", "t"})).error(), "");
  (void)dom3.drain();
  swap();
  ASSERT_EQ(write(dom3, "w", "1"), "");
  EXPECT_THAT(dom3.drain(), ElementsAre(Event{"w", "t"}));
}

TEST_F(TakeOver, CanIntroduceGuestAfterSwap) {
  swap();
  FakeGuest dom4 = guest(4);
  EXPECT_EQ(write(dom4, "x", "1"), "");
  EXPECT_EQ(read(dom4, "x"), "1");
}

}  // namespace
}  // namespace vxs::test
