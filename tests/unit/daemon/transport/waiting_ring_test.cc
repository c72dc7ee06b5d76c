// Tests waiting rings, which are rings that cannot be attached yet after a restart. They must keep
// their sessions and lose no events.
#include <gmock/gmock.h>

#include "tests/support/daemon/preserved_ring_fixture.hh"

namespace vxs::test {
namespace {

using support::RingGuest;
using testing::Contains;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;

// Domain 2 is the writer. The test parameter is the domid of the watcher, whose page temporarily
// cannot be mapped.
class WaitingRing : public PreservedRingTest, public testing::WithParamInterface<DomId> {
 protected:
  WaitingRing() {
    introduce(1);
    introduce(2);
    EXPECT_EQ(write(2, "/a", "1"), "OK");
    EXPECT_EQ(call(watcher, wire::kWatch, zstrings({"/a", "w"})), "OK");
    EXPECT_THAT(received(), ElementsAre("/a w"));
  }
  void hide_page() { page_ = std::exchange(xen.at(watcher).page, nullptr); }
  void show_page() { xen.at(watcher).page = std::exchange(page_, nullptr); }
  void restart_unattached() {
    hide_page();
    restart();
    ASSERT_TRUE(connection(watcher)->unattached);
  }
  void advance(int seconds) {
    for (int i = 0; i < seconds; ++i) {
      clock.now_us += 1'000'000;
      (void)run->server.tick();
      iterate();
    }
  }
  void attach() {
    show_page();
    advance(1);
    ASSERT_FALSE(connection(watcher)->unattached);
  }
  /// Returns the events that the watcher has received since the last call.
  std::vector<std::string> received() {
    EXPECT_EQ(read(watcher, "/a"), "1");
    return std::exchange(events[watcher], {});
  }
  const daemon::EventLosses& losses() { return run->server.delivery().backpressure().losses(); }

  const DomId watcher = GetParam();

 private:
  std::shared_ptr<MemoryHypervisor::Page> page_;
};
INSTANTIATE_TEST_SUITE_P(Dom0AndGuest, WaitingRing, testing::Values(0, 1));

TEST_P(WaitingRing, ReceivesEachEventWithItsPath) {
  restart_unattached();
  EXPECT_EQ(write(2, "/a/vif/7", "1"), "OK");
  EXPECT_EQ(write(2, "/a/vbd/8", "1"), "OK");
  attach();
  EXPECT_THAT(received(), ElementsAre("/a/vif/7 w", "/a/vbd/8 w"));
}

TEST_P(WaitingRing, ReceivesNoEventIfNothingChanged) {
  restart_unattached();
  attach();
  EXPECT_THAT(received(), IsEmpty());
}

TEST_P(WaitingRing, KeepsEventsAcrossCrashesAndCleanShutdown) {
  restart_unattached();
  EXPECT_EQ(write(2, "/a/1", "1"), "OK");
  restart();
  EXPECT_EQ(write(2, "/a/2", "1"), "OK");
  stop();
  cold_start();
  EXPECT_EQ(write(2, "/a/3", "1"), "OK");
  show_page();
  restart();
  EXPECT_THAT(received(), ElementsAre("/a/1 w", "/a/2 w", "/a/3 w"));
}

TEST_P(WaitingRing, KeepsEventsIfSessionWasLost) {
  hide_page();
  crash(false);
  cold_start();
  EXPECT_EQ(write(2, "/a/1", "1"), "OK");
  stop();  // saves a session without valid ring indices
  cold_start();
  EXPECT_EQ(write(2, "/a/2", "1"), "OK");
  attach();
  EXPECT_THAT(received(), ElementsAre("/a/1 w", "/a/2 w"));
}

TEST_P(WaitingRing, ReceivesEventsReplayedAtStartUp) {
  guest(2).write_to_ring(RingGuest::frame(wire::kWrite, zstrings({"/a/1"}) + "1", 0, 1));
  signal(2);
  run->loop.run_once(true);
  run->rings.serve_backlog();  // journalled, but the event is not published
  restart_unattached();
  attach();
  EXPECT_THAT(received(), ElementsAre("/a/1 w"));
}

TEST_P(WaitingRing, NewEventDoesNotMergeIntoPossiblyDeliveredEvent) {
  EXPECT_EQ(write(2, "/a/1", "1"), "OK");
  const std::uint32_t index = slot_index(watcher);
  guest(watcher).read_from_ring();
  const std::size_t size =
      protocol::kHeaderSize + guest(watcher).next_frame().value().payload.size();
  hide_page();
  crash();
  {
    // Simulate a crash after the event was copied to the page but before the slot recorded that.
    const daemon::test::RawArea raw(area_fd());
    auto& control = raw.control(index);
    control.out_sent -= size;
    control.send_start = control.out_sent;
    control.send_length = size;
  }
  start();
  // Events queued by an earlier process merge only with events that the host causes.
  const store::Change change{.kind = store::ChangeKind::kRemove,
                             .implicit = false,
                             .path = "/a/1",
                             .value = {},
                             .perms = {}};
  ASSERT_TRUE(run->server.commit_daemon({&change, 1}, "test"));
  attach();
  EXPECT_THAT(received(), ElementsAre("/a/1 w"));
}

TEST_P(WaitingRing, KeepsOpenTransaction) {
  const auto tx = static_cast<std::uint32_t>(
      std::stoul(call(watcher, wire::kTransactionStart, zstrings({""}))));
  EXPECT_EQ(write(watcher, "/b", "in-tx", tx), "OK");
  restart_unattached();
  EXPECT_EQ(write(2, "/a/1", "1"), "OK");
  restart();
  attach();
  EXPECT_EQ(call(watcher, wire::kTransactionEnd, zstrings({"T"}), tx), "OK");
  EXPECT_EQ(read(2, "/b"), "in-tx");
}

TEST_P(WaitingRing, EventsDoNotExpireAndThrottleWritersForOnlyOneSecond) {
  restart_unattached();
  constexpr std::size_t kWrites = 100;
  for (std::size_t i = 0; i < kWrites; ++i) {
    if (!connection(2)->ready()) {
      advance(1);
      run->server.apply_throttling();
    }
    ASSERT_EQ(write(2, "/a/" + std::to_string(i), "1"), "OK");
  }
  advance(60);
  attach();
  advance(5);
  EXPECT_EQ(received().size(), kWrites);
  EXPECT_EQ(losses().expired, 0U);
}

class WaitingGuest : public WaitingRing {};
INSTANTIATE_TEST_SUITE_P(Guest, WaitingGuest, testing::Values(1));

TEST_P(WaitingGuest, MemoryQuotaApplies) {
  restart_unattached();
  ASSERT_TRUE(run->server.quotas().set_quota(1, config::Quota::kMemory, 1000));
  for (int i = 0; i < 100; ++i) ASSERT_EQ(write(0, "/a/" + std::to_string(i), "1"), "OK");
  EXPECT_LE(connection(1)->outbox.unsent_bytes(), 1000U);
  EXPECT_GT(losses().dropped, 0U);
}

TEST_P(WaitingGuest, SecondIntroduceResetsSession) {
  const auto tx =
      static_cast<std::uint32_t>(std::stoul(call(1, wire::kTransactionStart, zstrings({""}))));
  hide_page();
  restart(false);
  EXPECT_EQ(write(2, "/a/1", "1"), "OK");
  show_page();
  ASSERT_TRUE(run->server.lifecycle().introduce(1, 0, store_port(1)));
  restart();
  EXPECT_THAT(received(), IsEmpty());
  EXPECT_EQ(read(1, "/a", tx), "ENOENT");
}

TEST_P(WaitingGuest, ReleaseFreesSlot) {
  restart_unattached();
  EXPECT_EQ(write(2, "/a/1", "1"), "OK");
  ASSERT_TRUE(run->server.remover().release(1));
  iterate();
  EXPECT_EQ(run->sessions->open_count(), 2U);
}

TEST_P(WaitingGuest, DetectsReplacedPageAfterCleanShutdown) {
  stop();
  hide_page();
  cold_start();
  ASSERT_TRUE(connection(1)->unattached);
  xen.destroy_domain(1);
  create(1);  // with the same handle and port
  advance(1);
  EXPECT_FALSE(run->domains.is_introduced(1));
}

TEST_P(WaitingGuest, CountsDroppedEventsUntilSlotIsFree) {
  hide_page();
  crash(false);
  auto area = daemon::test::make_area(kArea);
  while (area->open_count() + 1 < area->slot_count()) {
    (void)daemon::test::open_slot(*area, 1000 + area->open_count());
  }
  // dom0's ring takes the last slot. The other slots are freed later during start-up, because they
  // belong to no client.
  open(std::move(area));
  EXPECT_EQ(write(0, "/a/1", "1"), "OK");
  EXPECT_EQ(losses().dropped, 1U);
  EXPECT_EQ(losses().missed_by_guests.count, 1U);
  EXPECT_THAT(run->observer.messages, Contains(HasSubstr("no memory or connection slot")));
  advance(1);
  EXPECT_EQ(write(0, "/a/2", "1"), "OK");
  attach();
  EXPECT_THAT(received(), ElementsAre("/a/2 w"));
}

}  // namespace
}  // namespace vxs::test
