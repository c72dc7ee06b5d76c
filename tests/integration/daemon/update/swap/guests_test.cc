// Tests for guests during a hot swap in either direction. Each ring must resume at the same byte
// and keep its event channel, without any action by the guest or the toolstack (H7..H12).
//
// IDs such as H9 in test names refer to docs/internals/conformance.md.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <array>
#include <atomic>
#include <csignal>
#include <thread>

#include "tests/integration/daemon/update/swap/swap_fixture.hh"
#include "tests/support/eventually.hh"
#include "tests/support/processes.hh"
#include "tests/support/store_dump.hh"

namespace vxs::test {
namespace {

using namespace std::chrono_literals;
using support::Event;
using support::FakeGuest;
using support::Frame;
using support::GuestPage;
using support::WireClient;
using support::zstrings;
using testing::ElementsAre;
using testing::IsEmpty;

// The event that dom0 receives when a domain is destroyed.
const Event kReleased{"@releaseDomain", "r"};

enum class Direction { kToVxenstored, kToStock, kToVxenstoredThenKill };

class GuestsDuringSwap : public SwapFixture, public testing::WithParamInterface<Direction> {
 protected:
  void SetUp() override {
    if (GetParam() == Direction::kToStock) swap_to_vxenstored();
  }
  void swap() {
    if (GetParam() == Direction::kToStock) return swap_to_stock();
    swap_to_vxenstored();
    if (GetParam() == Direction::kToVxenstored || HasFatalFailure()) return;
    ASSERT_EQ(::kill(daemon_pid(), SIGKILL), 0);
  }
  pid_t history_pid() const {
    pid_t found = 0;
    const auto find = [&] {
      for (const pid_t child : support::children_of(pid())) {
        if (support::is_history_process(child)) found = child;
      }
      return found != 0;
    };
    if (!support::eventually(find)) throw std::runtime_error("no history process:\n" + output());
    return found;
  }
  // Waits until the daemon has consumed all data in the request ring.
  static bool wait_until_consumed(FakeGuest& guest) {
    return guest.wait_for_field(GuestPage::kReqCons, guest.page().get(GuestPage::kReqProd));
  }
  fakexen::PortStatus port_of(const FakeGuest& guest) {
    return *machine().machine().port_status(guest.domid(), guest.port());
  }
  fakexen::PortStatus remote_port_of(const FakeGuest& guest) {
    return *machine().machine().port_status(0, port_of(guest).remote_port);
  }
  static std::string request(support::Type type, std::uint32_t id, std::string payload) {
    return support::encode({.type = type, .req_id = id, .tx_id = 0, .payload = std::move(payload)});
  }
};

TEST_P(GuestsDuringSwap, H9_CompletesPartialRequest) {
  const std::string frame = request(support::kWrite, 7, zstrings({"half"}) + "whole");
  const std::vector<std::size_t> cuts{1, 15, 16, 17, frame.size() - 1};
  std::vector<FakeGuest> guests;
  for (const std::size_t cut : cuts) {
    guests.push_back(guest(static_cast<std::uint32_t>(10 + guests.size())));
    guests.back().send_bytes(std::string_view(frame).substr(0, cut));
  }
  if (GetParam() != Direction::kToStock) {  // vxenstored leaves these bytes in the ring.
    for (FakeGuest& fake_guest : guests) EXPECT_TRUE(wait_until_consumed(fake_guest));
  }
  swap();
  for (std::size_t i = 0; i < cuts.size(); ++i) {
    SCOPED_TRACE(cuts[i]);
    guests[i].send_bytes(std::string_view(frame).substr(cuts[i]));
    const Frame reply = guests[i].reply();
    EXPECT_EQ(reply.req_id, 7U);
    EXPECT_EQ(reply.error(), "");
    EXPECT_EQ(read(guests[i], "half"), "whole");
  }
}

TEST_P(GuestsDuringSwap, H9_CompletesPartialRequestLargerThanRing) {
  const std::string value(1900, 'v');
  const std::string frame = request(support::kWrite, 8, zstrings({"large"}) + value);
  for (const std::uint32_t cut : {16U, 700U, 1500U}) {
    SCOPED_TRACE(cut);
    FakeGuest dom3 = guest(3 + cut);
    dom3.send_bytes(std::string_view(frame).substr(0, cut));
    EXPECT_TRUE(wait_until_consumed(dom3));
    swap();
    if (HasFatalFailure()) return;
    dom3.send_bytes(std::string_view(frame).substr(cut));
    EXPECT_EQ(dom3.reply().req_id, 8U);
    EXPECT_TRUE(read(dom3, "large") == value);
    if (cut == 1500) break;
    if (GetParam() == Direction::kToStock) {
      swap_to_vxenstored();
    } else {
      swap_to_stock();
    }
  }
}

// The reply ring fills up with part of the first reply, and the other replies are queued.
TEST_P(GuestsDuringSwap, H9_DeliversQueuedRepliesIntactAndInOrder) {
  FakeGuest dom3 = guest(3);
  const std::string value(2000, 'v');
  ASSERT_EQ(write(dom3, "large", value), "");
  ASSERT_EQ(write(dom3, "small", "s"), "");
  for (std::uint32_t id = 1; id <= 4; ++id) {
    dom3.send_bytes(request(support::kRead, 100 + id, zstrings({id % 2 == 1 ? "large" : "small"})));
  }
  ASSERT_TRUE(wait_until_consumed(dom3));
  swap();
  for (std::uint32_t id = 1; id <= 4; ++id) {
    const Frame reply = dom3.reply();
    EXPECT_EQ(reply.req_id, 100 + id);
    EXPECT_TRUE(reply.payload == (id % 2 == 1 ? value : "s"));
  }
  EXPECT_FALSE(dom3.receive(20ms).has_value()) << "unexpected extra reply";
  EXPECT_EQ(read(dom3, "small"), "s");
}

TEST_P(GuestsDuringSwap, H9_DeliversQueuedEventsOnceAndInOrder) {
  FakeGuest dom3 = guest(3);
  ASSERT_EQ(dom3.call(support::kWatch, zstrings({"events", "token"})).error(), "");
  ASSERT_THAT(dom3.drain(), ElementsAre(Event{"events", "token"}));
  WireClient dom0 = client();
  constexpr int kEvents = 120;
  for (int i = 0; i < kEvents; ++i) {
    ASSERT_EQ(write(dom0, "/local/domain/3/events/" + std::to_string(i), ""), "");
  }
  swap();
  const auto events = dom3.drain(20ms);
  ASSERT_EQ(events.size(), static_cast<std::size_t>(kEvents))
      << "no event may be lost or duplicated, even after a kill";
  for (int i = 0; i < kEvents; ++i) {
    EXPECT_EQ(events[static_cast<std::size_t>(i)].path, "events/" + std::to_string(i));
  }
}

TEST_P(GuestsDuringSwap, H11_PreservesWatchesAndTokens) {
  FakeGuest kernel(machine().machine(), 0);
  FakeGuest dom3 = guest(3);
  ASSERT_EQ(dom3.call(support::kWatch, zstrings({"device", "relative"})).error(), "");
  ASSERT_EQ(dom3.call(support::kWatch, zstrings({"/local/domain/3/device", "absolute"})).error(),
            "");
  ASSERT_EQ(kernel.call(support::kWatch, zstrings({"/local", "kernel"})).error(), "");
  (void)dom3.drain();
  (void)kernel.drain();
  swap();
  EXPECT_THAT(dom3.drain(), IsEmpty()) << "the swap should not fire watches";
  WireClient dom0 = client();
  ASSERT_EQ(write(dom0, "/local/domain/3/device/vif", "1"), "");
  EXPECT_THAT(dom3.drain(20ms),
              testing::UnorderedElementsAre(Event{"device/vif", "relative"},
                                            Event{"/local/domain/3/device/vif", "absolute"}));
  EXPECT_THAT(kernel.drain(20ms), ElementsAre(Event{"/local/domain/3/device/vif", "kernel"}));
  EXPECT_EQ(dom3.call(support::kWatch, zstrings({"device", "relative"})).error(), "EEXIST");
  EXPECT_EQ(dom3.call(support::kUnwatch, zstrings({"device", "relative"})).error(), "");
}

TEST_P(GuestsDuringSwap, H9_IdleGuestKeepsEventChannel) {
  FakeGuest kernel(machine().machine(), 0);
  FakeGuest dom3 = guest(3);
  ASSERT_EQ(write(dom3, "name", "three"), "");
  const auto before = port_of(dom3);
  const auto other = remote_port_of(dom3);
  swap();
  EXPECT_EQ(read(dom3, "name"), "three");
  EXPECT_EQ(port_of(dom3).remote_port, before.remote_port);
  EXPECT_EQ(remote_port_of(dom3).handle, other.handle)
      << "the evtchn device should not be reopened";
  EXPECT_EQ(write(kernel, "/k", "1"), "");
  EXPECT_EQ(dom3.page().get(GuestPage::kError), 0U);
  // Xen can only finish destroying the domain if the swap did not leak a reference to it.
  machine().destroy(3);
  EXPECT_TRUE(machine().wait_until_gone(3));
}

TEST_P(GuestsDuringSwap, F8_KeepsGuestWhoseHandleChanges) {
  FakeGuest dom3 = guest(3);
  ASSERT_EQ(write(dom3, "vm", "/vm/00000000-0000-0000-0000-000000000001"), "");
  machine().set_handle(3, {0xa1});
  swap();
  machine().set_handle(3, {0xa2});
  machine().raise_domain_exception();
  ASSERT_TRUE(machine().wait_until_virq_handled());
  EXPECT_EQ(read(dom3, "vm"), "/vm/00000000-0000-0000-0000-000000000001");
}

// The ring page must not advertise features that C xenstored lacks, or a guest could wait for them
// indefinitely.
TEST_P(GuestsDuringSwap, A19_RingPageAdvertisesFeaturesOfRunningDaemon) {
  FakeGuest dom3 = guest(3);
  // A guest keeps the features that C xenstored 4.21 or later offered to it.
  const std::uint32_t before = dom3.page().get(GuestPage::kFeatures);
  const std::uint32_t expected_features = before == 0 ? 15 : before;
  swap();
  ASSERT_EQ(write(dom3, "name", "three"), "");
  EXPECT_EQ(dom3.page().get(GuestPage::kFeatures),
            GetParam() == Direction::kToStock ? 0U : expected_features);
}

// If the toolstack has not written a store/port node, the binding is obtained from Xen.
TEST_P(GuestsDuringSwap, GuestWithoutToolstackNodesKeepsEventChannel) {
  FakeGuest dom3 = guest(3);
  WireClient dom0 = client();
  ASSERT_EQ(dom0.call(support::kRm, zstrings({"/local/domain/3/store"})).error(), "");
  const auto before = port_of(dom3);
  swap();
  EXPECT_EQ(write(dom3, "name", "three"), "");
  EXPECT_EQ(port_of(dom3).remote_port, before.remote_port);
  EXPECT_EQ(dom0.call(support::kIsDomainIntroduced, zstrings({"3"})).payload, zstrings({"T"}));
}

TEST_P(GuestsDuringSwap, F7_GuestDestroyedAfterSwapIsReleasedOnce) {
  FakeGuest dom3 = guest(3);
  FakeGuest dom7 = guest(7);
  ASSERT_EQ(write(dom3, "x", "1"), "");
  WireClient dom0 = client();
  ASSERT_EQ(dom0.call(support::kWatch, zstrings({"@releaseDomain", "r"})).error(), "");
  ASSERT_EQ(dom0.drain().size(), 1U);
  dom3.send_bytes(request(support::kRead, 1, zstrings({"x"})).substr(0, 10));
  swap();
  machine().destroy(3);
  EXPECT_TRUE(machine().wait_until_gone(3));
  dom0.wait_for_event();
  EXPECT_THAT(dom0.drain(100ms), ElementsAre(kReleased));
  EXPECT_EQ(read(dom0, "/local/domain/3"), "ENOENT");
  EXPECT_EQ(write(dom7, "x", "1"), "");
  FakeGuest new_dom3 = guest(3);
  EXPECT_EQ(read(new_dom3, "x"), "ENOENT");
  EXPECT_EQ(write(new_dom3, "x", "2"), "");
}

TEST_P(GuestsDuringSwap, F7_GuestDestroyedDuringSwapIsReleasedOnce) {
  FakeGuest dom3 = guest(3);
  FakeGuest dom7 = guest(7);
  WireClient dom0 = client();
  ASSERT_EQ(dom0.call(support::kWatch, zstrings({"@releaseDomain", "r"})).error(), "");
  ASSERT_EQ(dom0.drain().size(), 1U);
  WireClient requester = client();
  ASSERT_EQ(control(requester, {"-f", GetParam() == Direction::kToStock ? stock_binary()
                                                                        : vxenstored_binary()}),
            "OK");
  // After its last flush, vxenstored waits 200 ms for a history process that does not respond.
  const bool is_delayed = GetParam() == Direction::kToStock;
  if (is_delayed) {
    ASSERT_TRUE(
        support::eventually([&] { return status_value(dom0, "history-lag-records") == "0"; }));
    support::stop_process(history_pid());
  }
  requester.send({.type = support::kControl,
                  .req_id = 0,
                  .tx_id = 0,
                  .payload = zstrings({"live-update", "-s"})});
  const auto early_reply = requester.receive(is_delayed ? 100ms : 0ms);
  machine().destroy(3);
  EXPECT_EQ((early_reply ? *early_reply : requester.reply()).payload, zstrings({"OK"}));
  EXPECT_TRUE(machine().wait_until_gone(3));
  dom0.wait_for_event();
  EXPECT_THAT(dom0.drain(100ms), ElementsAre(kReleased));
  EXPECT_EQ(read(dom0, "/local/domain/3"), "ENOENT");
  EXPECT_EQ(write(dom7, "x", "1"), "");
}

TEST_P(GuestsDuringSwap, ConcurrentRequestsGetOneReplyEach) {
  constexpr std::uint32_t kGuests = 3;
  std::vector<FakeGuest> guests;
  for (std::uint32_t i = 0; i < kGuests; ++i) guests.push_back(guest(20 + i));
  std::atomic<bool> done = false;
  std::vector<std::string> errors(kGuests);
  std::array<std::atomic<int>, kGuests> rounds{};
  std::vector<std::thread> threads;
  for (std::uint32_t i = 0; i < kGuests; ++i) {
    threads.emplace_back([&, i] {
      try {
        const std::string value(200 + 400 * i, 'v');
        for (std::uint32_t n = 1; !done; ++n, ++rounds[i]) {
          // Send two requests at a time, so that one is waiting in the ring.
          guests[i].send_bytes(
              request(support::kWrite, 2 * n, zstrings({"n"}) + std::to_string(n) + value));
          guests[i].send_bytes(request(support::kRead, 2 * n + 1, zstrings({"n"})));
          const Frame first = guests[i].reply();
          const Frame second = guests[i].reply();
          if (first.req_id != 2 * n || first.is_error() || second.req_id != 2 * n + 1 ||
              second.payload != std::to_string(n) + value) {
            errors[i] = "at " + std::to_string(n) + ": " + first.error() + " " + second.error();
            return;
          }
        }
      } catch (const support::WireError& error) {
        errors[i] = error.what();
      }
    });
  }
  const auto await_progress = [&] {
    for (const auto& count : rounds) {
      const int target = count + 3;
      ASSERT_TRUE(support::eventually([&] { return count >= target; }));
    }
  };
  await_progress();
  swap();
  await_progress();
  done = true;
  for (auto& thread : threads) thread.join();
  EXPECT_THAT(errors, testing::Each(""));
}

// Regression test: a guest whose ring had not yet been reattached after a restart was missing from
// the stream. C xenstored then neither served the guest nor reported its destruction.
class UnattachedGuests : public SwapFixture {};
TEST_F(UnattachedGuests, Bug_H7_AreIncludedInHandover) {
  swap_to_vxenstored();
  FakeGuest dom3 = guest(3);
  FakeGuest dom7 = guest(7);
  ASSERT_EQ(write(dom3, "x", "1"), "");
  ASSERT_EQ(write(dom7, "x", "1"), "");
  ASSERT_EQ(dom7.call(support::kWatch, zstrings({"x", "w"})).error(), "");
  ASSERT_EQ(dom7.drain().size(), 1U);
  WireClient dom0 = client();
  ASSERT_EQ(dom0.call(support::kWatch, zstrings({"@releaseDomain", "r"})).error(), "");
  ASSERT_EQ(dom0.drain().size(), 1U);
  for (const std::uint32_t domid : {3U, 7U}) {
    ASSERT_TRUE(machine().machine().set_granted(domid, false));
  }
  ASSERT_EQ(::kill(daemon_pid(), SIGKILL), 0);
  EXPECT_EQ(read(dom0, "/local/domain/3/x"), "1");
  ASSERT_EQ(write(dom0, "/local/domain/7/x/new", "1"), "");
  ASSERT_TRUE(machine().machine().set_granted(7, true));
  swap_to_stock();
  EXPECT_EQ(read(dom7, "x"), "1");
  EXPECT_THAT(dom7.drain(), ElementsAre(Event{"x/new", "w"}));
  // A guest whose ring cannot be mapped is still cleaned up when it is destroyed.
  machine().destroy(3);
  EXPECT_TRUE(machine().wait_until_gone(3));
  dom0.wait_for_event();
  EXPECT_THAT(dom0.drain(100ms), ElementsAre(kReleased));
}

// Regression test: a live update crashes xenstored 4.17 ("write node error restoring node") if a
// domain owns nodes but has not been introduced yet. This closed all connections.
class UnintroducedGuest : public SwapFixture {};
TEST_F(UnintroducedGuest, Bug_H7_BlocksHandoverWhileItOwnsNodes) {
  swap_to_vxenstored();
  machine().create_domain(9, {});
  WireClient dom0 = client();
  ASSERT_EQ(write(dom0, "/read", "1"), "");
  ASSERT_EQ(dom0.call(support::kSetPerms, zstrings({"/read", "n0", "r9"})).error(), "");
  ASSERT_EQ(write(dom0, "/owned", "1"), "");
  ASSERT_EQ(dom0.call(support::kSetPerms, zstrings({"/owned", "n9"})).error(), "");
  EXPECT_THAT(live_update(dom0, stock_binary()), testing::HasSubstr("Domain 9 owns nodes"));
  ASSERT_EQ(dom0.call(support::kSetPerms, zstrings({"/owned", "n0"})).error(), "");
  swap_to_stock();
  EXPECT_EQ(read(dom0, "/read"), "1");
}

class DisabledRing : public SwapFixture {};
TEST_F(DisabledRing, Bug_H7_PartlySentReplyDoesNotPreventHandover) {
  swap_to_vxenstored();
  FakeGuest dom3 = guest(3);
  ASSERT_EQ(write(dom3, "x", std::string(1900, 'v')), "");
  const std::uint32_t start = dom3.page().get(support::GuestPage::kRspProd);
  dom3.send({.type = support::kRead, .req_id = 1, .tx_id = 0, .payload = zstrings({"x"})});
  ASSERT_TRUE(dom3.wait_for_field(support::GuestPage::kRspProd, start + support::kRingSize));
  dom3.page().set(support::GuestPage::kRspCons, start + 4 * support::kRingSize);
  dom3.notify();
  ASSERT_TRUE(wait_for_log("ring disabled"));
  swap_to_stock();
}

class StubDomains : public SwapFixture {};
TEST_F(StubDomains, H9_KeepTargetsWithHigherDomidsInAHandover) {
  swap_to_vxenstored();
  std::vector<FakeGuest> chain;
  for (const std::uint32_t domid : {5U, 6U, 7U}) chain.push_back(guest(domid));
  WireClient dom0 = client();
  ASSERT_EQ(dom0.call(support::kSetTarget, zstrings({"5", "6"})).error(), "");
  ASSERT_EQ(dom0.call(support::kSetTarget, zstrings({"6", "7"})).error(), "");
  swap_to_stock();
  EXPECT_EQ(write(chain[0], "/local/domain/6/x", "1"), "");
  EXPECT_EQ(write(chain[1], "/local/domain/7/x", "1"), "");
  EXPECT_EQ(write(chain[0], "/local/domain/7/y", "1"), "EACCES");
}

std::string direction_name(const testing::TestParamInfo<Direction>& info) {
  switch (info.param) {
    case Direction::kToVxenstored:
      return "ToVxenstored";
    case Direction::kToStock:
      return "ToStock";
    case Direction::kToVxenstoredThenKill:
      break;
  }
  return "ToVxenstoredThenKill";
}

INSTANTIATE_TEST_SUITE_P(HotSwap, GuestsDuringSwap,
                         testing::Values(Direction::kToVxenstored, Direction::kToStock,
                                         Direction::kToVxenstoredThenKill),
                         direction_name);

}  // namespace
}  // namespace vxs::test
