// Tests live update with guests connected. Each ring must resume at the exact byte where it
// stopped.
//
// IDs such as F8 in test names refer to docs/internals/conformance.md.
#include <gmock/gmock.h>

#include <atomic>
#include <thread>

#include "tests/fakexen/guest_modes.hh"
#include "tests/integration/daemon/update/guests_fixture.hh"

namespace vxs::test {
namespace {

using testing::HasSubstr;

TEST_F(LiveUpdateGuests, F8_KeepsGuestWhoseHandleChanged) {
  FakeGuest& guest = add_guest(1);
  machine_.set_handle(1, {0xa1});
  ASSERT_EQ(update({copy_vxenstored("new")}).code, 0);
  EXPECT_TRUE(read(guest, "large") == large_value_);
}

TEST_F(LiveUpdateGuests, H5_PreservesInFlightGuestState) {
  const std::string copies[] = {copy_vxenstored("even"), copy_vxenstored("odd")};
  for (const std::uint32_t domid : {1U, 2U, 3U}) add_guest(domid);
  for (int round = 0; round < 3; ++round) {
    SCOPED_TRACE(round);
    const std::string next = copies[round % 2];
    start_in_flight(std::to_string(round));
    const Result result = update({next});
    EXPECT_EQ(result.code, 0) << result.output;
    EXPECT_EQ(daemon_binary(), next);
    finish_in_flight();
  }
}

// After a rollback, guests see only a pause and continue with the old binary.
TEST_F(LiveUpdateGuests, H5_PreservesInFlightGuestStateOnRollback) {
  for (const std::uint32_t domid : {1U, 2U, 3U}) add_guest(domid);
  int round = 0;
  for (const char* const mode : {"inherited exit 7", "taken-over signal 9", "immediately exit 1"}) {
    SCOPED_TRACE(mode);
    set_dummy_mode(mode);
    start_in_flight(std::to_string(round++));
    EXPECT_EQ(update({dummy_binary()}).code, 3);
    finish_in_flight();
  }
}

// Clients that cannot open the socket, including xenstore-control, use dom0's kernel ring (A24).
TEST_F(LiveUpdateGuests, H4_A24_CanBeRequestedOverDom0KernelRing) {
  add_guest(1);
  FakeGuest kernel(machine_.machine(), 0);
  const auto request_update = [&kernel](const std::string& file) {
    EXPECT_EQ(kernel.call(support::kControl, zstrings({"live-update", "-f", file})).payload,
              zstrings({"OK"}));
    return kernel.call(support::kControl, zstrings({"live-update", "-s"})).payload;
  };
  const std::uint32_t tx = start_tx(kernel);
  ASSERT_EQ(write(kernel, "/kernel", "1", tx), "");
  const std::string next = copy_vxenstored("next");
  EXPECT_EQ(request_update(next), zstrings({"OK"}));
  EXPECT_EQ(daemon_binary(), next);
  set_dummy_mode("inherited exit 7");
  EXPECT_THAT(request_update(dummy_binary()), HasSubstr("The update failed and was rolled back"));
  EXPECT_EQ(daemon_binary(), next);
  EXPECT_EQ(commit(kernel, tx), "");
  EXPECT_EQ(read(kernel, "/kernel"), "1");
  EXPECT_FALSE(kernel.receive(20ms).has_value()) << "unexpected extra reply";
  EXPECT_EQ(write(*guests_.at(1), "x", "1"), "");
}

// The guest receives its events and replies once its ring can be mapped again.
TEST_F(LiveUpdateGuests, H12_UnmappableRingIsRetriedAndDomainIsKept) {
  for (const std::uint32_t domid : {1U, 2U}) add_guest(domid);
  ASSERT_EQ(write(*guests_.at(1), "watched", "before"), "");
  ASSERT_THAT(guests_.at(1)->drain(), testing::SizeIs(1));
  ASSERT_TRUE(machine_.machine().set_granted(1, false));
  const Result result = update({copy_vxenstored("next")});
  EXPECT_EQ(result.code, 0) << result.output;
  const auto is_introduced = [&](const char* domid) {
    return dom0_.call(support::kIsDomainIntroduced, zstrings({domid})).payload;
  };
  EXPECT_EQ(is_introduced("1"), zstrings({"T"}));
  EXPECT_EQ(read(dom0_, "/local/domain/1/watched"), "before");
  EXPECT_EQ(write(*guests_.at(2), "a", "b"), "") << "other guests should be unaffected";
  // The event is queued while the ring is unmapped, and survives a crash.
  ASSERT_EQ(write(dom0_, "/local/domain/1/watched", "while unmapped"), "");
  kill_daemon();
  EXPECT_EQ(is_introduced("1"), zstrings({"T"}));
  guests_.at(1)->send(
      {.type = support::kRead, .req_id = 7, .tx_id = 0, .payload = zstrings({"watched"})});
  EXPECT_FALSE(guests_.at(1)->receive(20ms).has_value());
  ASSERT_TRUE(machine_.machine().set_granted(1, true));
  std::size_t events = 0;
  std::optional<Frame> reply;
  ASSERT_TRUE(eventually([&] {
    const auto frame = guests_.at(1)->receive(100ms);
    if (frame && frame->type == support::kWatchEvent) ++events;
    if (frame && frame->type != support::kWatchEvent) reply = frame;
    return events >= 1 && reply.has_value();  // a crash may repeat the event
  }));
  EXPECT_EQ(reply->req_id, 7U);
  EXPECT_EQ(reply->payload, "while unmapped");
  EXPECT_EQ(write(*guests_.at(1), "after", "1"), "");
  EXPECT_EQ(guests_.at(1)->page().get(GuestPage::kError), 0U);
}

TEST_F(LiveUpdateGuests, H5_BusyGuestsGetCorrectRepliesAcrossManyUpdates) {
  const std::string copies[] = {copy_vxenstored("even"), copy_vxenstored("odd")};
  constexpr std::uint32_t kGuests = 3;
  for (std::uint32_t domid = 1; domid <= kGuests; ++domid) add_guest(domid);
  std::atomic<bool> stop = false;
  std::atomic<std::uint64_t> iterations = 0;
  std::vector<std::string> errors(kGuests + 1);
  std::vector<std::thread> threads;
  for (std::uint32_t domid = 1; domid <= kGuests; ++domid) {
    threads.emplace_back([&, domid] {
      fakexen::BusyGuest busy(*guests_.at(domid), domid);
      try {
        while (!stop) {
          busy.step();
          ++iterations;
        }
      } catch (const support::WireError& error) {
        errors[domid] = error.what();
      }
    });
  }
  for (int i = 0; i < 8; ++i) {
    const std::uint64_t before = iterations;
    EXPECT_TRUE(eventually([&] { return iterations > before + 3; }));
    const Result result = update({copies[i % 2]});
    EXPECT_EQ(result.code, 0) << result.output;
  }
  stop = true;
  for (auto& thread : threads) thread.join();
  for (const auto& error : errors) EXPECT_EQ(error, "");
}

// Each new daemon must end up with the same number of bound event channels as the old one.
TEST_F(LiveUpdateGuests, H5_ManyUpdatesLeakNoEventChannels) {
  const std::string copies[] = {copy_vxenstored("even"), copy_vxenstored("odd")};
  FakeGuest& guest = add_guest(1);
  const auto count_bound_ports = [&] {
    int count = 0;
    for (fakexen::Port port = 1; port < 128; ++port) {
      const auto status = machine_.machine().port_status(0, port);
      count += status && status->kind != fakexen::kClosed ? 1 : 0;
    }
    return count;
  };
  const int before = count_bound_ports();
  for (int i = 0; i < 5; ++i) {
    ASSERT_EQ(update({copies[i % 2]}).code, 0);
    ASSERT_EQ(write(guest, "a", std::to_string(i)), "");
  }
  EXPECT_EQ(count_bound_ports(), before);
}

}  // namespace
}  // namespace vxs::test
