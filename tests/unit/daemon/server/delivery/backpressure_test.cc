// Tests the handling of slow watchers: throttling, coalescing, expiry and memory limits
// (daemon/server/delivery/backpressure.hh). tests/integration/daemon/transport/event_model_test.cc
// checks the same rules on random workloads.
//
// IDs such as D15 in test names refer to docs/internals/conformance.md.
#include <algorithm>

#include "daemon/server/server_status.hh"
#include "tests/support/cpu_time.hh"
#include "tests/support/daemon/quota_fixture.hh"

namespace vxs::test {
namespace {

using config::Quota;
using daemon::Connection;
using testing::Contains;
using testing::Each;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;
using testing::IsSupersetOf;
using testing::StartsWith;

constexpr std::size_t kQueueLimit = 1U << 20;
constexpr std::int64_t kSecond = 1'000'000;

class SlowWatcher : public QuotaTest {
 protected:
  SlowWatcher() : QuotaTest(FakeJournal::Mode::kImmediate, {.max_event_bytes = kQueueLimit}) {}

  void SetUp() override {
    ASSERT_EQ(write(dom0, "/shared", ""), "OK");
    ASSERT_EQ(set_perms(dom0, "/shared", {"b0"}), "OK");
  }

  Connection& dom0_ring() {
    daemon::Connection::Peer peer;
    peer.id = 77;
    peer.ring = true;
    return with_output(server.add_connection(std::move(peer)));
  }
  Connection& add_watch(Connection& watcher, const std::string& path = "/shared") {
    EXPECT_EQ(watch(watcher, path, "t"), "OK");
    return watcher;
  }
  /// Returns a node name that makes each event about 250 bytes long.
  static std::string long_name(int number) {
    return std::to_string(number) + std::string(200, 'n');
  }
  /// Writes `count` nodes below `directory` in one transaction.
  void flood(Connection& writer, const std::string& directory, int count = 700) {
    const auto id = start(writer);
    for (int i = 0; i < count; ++i) {
      const auto path = fmt::format("{}/{}/{}/{}", directory, i % 10, i / 10 % 10, long_name(i));
      ASSERT_EQ(write(writer, path, "", id), "OK");
    }
    send_request(writer, wire::kTransactionEnd, zstrings({"T"}), id);
    ASSERT_THAT(take_output(writer), Contains("OK"));
  }
  void advance(std::int64_t time_us) {
    clock.now_us += time_us;
    (void)server.tick();
  }
  static void read_one(Connection& watcher) {
    watcher.outbox.sent(protocol::decode_frame(watcher.outbox.sendable()).consumed);
  }
  const daemon::EventLosses& losses() { return server.delivery().backpressure().losses(); }
};

TEST_F(SlowWatcher, D15_EventsForDom0NeverExpire) {
  for (Connection* watcher : {&dom0_ring(), &connect()}) {
    add_watch(*watcher);
    ASSERT_EQ(write(dom0, "/shared/device", ""), "OK");
    ASSERT_EQ(write(guest, "/shared/state", "4"), "OK");
    for (int i = 0; i < 100; ++i) advance(kSecond);
    EXPECT_THAT(take_output(*watcher),
                ElementsAre("event /shared/device t", "event /shared/state t"));
    ASSERT_EQ(call(*watcher, wire::kResetWatches, ""), "OK");
  }
  EXPECT_EQ(losses().expired, 0U);
}

TEST_F(SlowWatcher, D15_EventsDoNotExpireWhileTheGuestKeepsReading) {
  auto& driver = add_watch(make_guest(7));
  flood(guest, "/shared/front", 100);
  ASSERT_EQ(write(dom0, "/shared/device", ""), "OK");
  for (int i = 0; i < 100; ++i) {
    advance(kSecond);
    read_one(driver);
  }
  EXPECT_THAT(take_output(driver), ElementsAre("event /shared/device t"));
}

TEST_F(SlowWatcher, D15_ExpiryIsLoggedButIsNotHostProblem) {
  auto& stalled = add_watch(make_guest(7));
  ASSERT_EQ(write(dom0, "/shared/a", ""), "OK");
  advance(21 * kSecond);
  EXPECT_THAT(take_output(stalled), IsEmpty());
  EXPECT_EQ(losses().expired, 1U);
  EXPECT_EQ(losses().missed_by_guests.count, 0U);
  EXPECT_THAT(observer.warnings, ElementsAre(HasSubstr("has not read its ring for 20 s")));
}

TEST_F(SlowWatcher, G5_CoalescesFloodIntoDeepestCommonAncestorAndKeepsOtherEvents) {
  auto& neighbour = make_guest(6);
  int round = 0;
  for (Connection* watcher : {&dom0_ring(), &connect(), &make_guest(7)}) {
    add_watch(*watcher);
    // The first event that dom0 causes is identical to one of the events of the flood.
    const std::string contested = "/shared/5/state/0/0/" + long_name(0);
    flood(guest, "/shared/5/state", 2);
    ASSERT_EQ(write(dom0, contested, ""), "OK");
    ASSERT_EQ(write(neighbour, "/shared/6/a", ""), "OK");
    flood(guest, "/shared/5/state");
    ASSERT_EQ(write(dom0, "/shared/device", ""), "OK");
    ASSERT_EQ(write(neighbour, "/shared/6/b", ""), "OK");
    EXPECT_LT(watcher->outbox.unsent_bytes(), 70U * 1024);

    Texts events = take_output(*watcher);
    EXPECT_EQ(events.front(), "event /shared/5/state t");
    EXPECT_EQ(events[1], "event " + contested + " t");
    std::erase_if(events,
                  [](const auto& text) { return text.starts_with("event /shared/5/state"); });
    EXPECT_THAT(events, ElementsAre("event /shared/6/a t", "event /shared/device t",
                                    "event /shared/6/b t"));
    EXPECT_GE(losses().floods.count, static_cast<std::uint64_t>(++round));
    EXPECT_EQ(losses().floods.domid, 5);
    EXPECT_EQ(losses().floods.watcher, watcher->describe());
    ASSERT_EQ(call(*watcher, wire::kResetWatches, ""), "OK");
  }
  EXPECT_THAT(observer.warnings, ElementsAre(HasSubstr("that domain 5 caused for dom0")));
  EXPECT_EQ(losses().missed.count + losses().dropped, 0U);
  check_accounting();
}

TEST_F(SlowWatcher, G5_WatchesWithSameTokenAreCoalescedSeparatelyAndStayRelative) {
  auto& driver = make_guest(7);
  ASSERT_EQ(set_perms(dom0, "/local/domain/7", {"b7"}), "OK");
  add_watch(add_watch(driver, "a"), "b");
  flood(guest, "/local/domain/7/a/deep", 200);
  flood(guest, "/local/domain/7/b", 200);
  const Texts events = take_output(driver);
  EXPECT_THAT(events, IsSupersetOf({"event a/deep t", "event b t"}));
  EXPECT_THAT(events, Each(testing::AnyOf(StartsWith("event a/deep"), StartsWith("event b"))));
}

TEST_F(SlowWatcher, G5_SustainedFloodIsCoalescedEvenIfTheWatcherKeepsUp) {
  auto& watcher = add_watch(dom0_ring());
  const auto count_burst_events = [&] {
    flood(guest, "/shared/front", 200);
    return take_output(watcher).size();
  };
  for (int i = 0; i < 20; ++i) ASSERT_EQ(count_burst_events(), 200U);
  EXPECT_LT(count_burst_events(), 10U);
  advance(2 * kSecond);
  EXPECT_EQ(count_burst_events(), 200U);
}

TEST_F(SlowWatcher, G5_QueuedCoalescedEventAbsorbsRestOfFlood) {
  auto& watcher = add_watch(connect());
  for (int i = 0; i < 5; ++i) flood(guest, "/shared/front", 300);
  EXPECT_EQ(quota_usage(guest, Quota::kOutstanding).used, 1U)
      << "coalescing does not release the request";
  ASSERT_EQ(write(guest, "/shared/frontier", ""), "OK");
  ASSERT_EQ(write(dom0, "/shared/front/dom0", ""), "OK");
  Texts events = take_output(watcher);
  events.erase(events.begin() + 1);  // the event that triggered the coalescing
  EXPECT_THAT(events, ElementsAre("event /shared/front t", "event /shared/frontier t",
                                  "event /shared/front/dom0 t"));
  EXPECT_EQ(losses().coalesced + watcher.outbox.event_counts().merged, 5 * 300U - 1);
  ASSERT_EQ(write(guest, "/shared/front/later", ""), "OK");
  EXPECT_THAT(take_output(watcher), ElementsAre("event /shared/front/later t"));
}

TEST_F(SlowWatcher, G6_OtherClientsEventsDoNotBlockTheWatchersRequests) {
  auto& kernel = add_watch(dom0_ring());
  flood(dom0, "/shared/devices", 1500);
  EXPECT_GT(kernel.outbox.unsent_bytes(), daemon::kMaxUnsent);
  EXPECT_FALSE(kernel.is_backed_up());
}

TEST_F(SlowWatcher, D16_CoalescesFloodsToFitOtherEventsInSmallQuota) {
  auto& driver = add_watch(make_guest(7));
  set_quota(7, "memory", 20'000);
  Texts expected;
  for (DomId domid = 10; domid < 20; ++domid) {
    flood(make_guest(domid), fmt::format("/shared/{}", domid), 100);
    const std::string device = "/shared/device/" + long_name(domid);
    ASSERT_EQ(write(dom0, device, ""), "OK");
    ASSERT_EQ(write(guest, fmt::format("/shared/5/{}", domid), ""), "OK");
    expected.push_back("event " + device + " t");
    expected.push_back(fmt::format("event /shared/5/{} t", domid));
    EXPECT_TRUE(driver.account->fits(Quota::kMemory, 5000)) << "the driver domain can still write";
  }
  EXPECT_THAT(take_output(driver), IsSupersetOf(expected));
  EXPECT_EQ(losses().dropped, 0U);
  check_accounting();
}

TEST_F(SlowWatcher, D16_DropsAreAHostProblemOnlyIfTheGuestReadsItsRing) {
  auto& driver = add_watch(make_guest(7));
  set_quota(7, "memory", 20'000);
  flood(dom0, "/shared/first", 100);
  const std::uint64_t unread = losses().dropped;
  EXPECT_GT(unread, 0U);
  EXPECT_LE(quota_usage(driver, Quota::kMemory).peak, 20'000U);
  advance(2 * kSecond);
  (void)take_output(driver);
  advance(kSecond);
  EXPECT_EQ(losses().missed_by_guests.count, 0U);
  EXPECT_EQ(quota_usage(driver, Quota::kMemory).exceeded, 0U);

  flood(dom0, "/shared/second", 100);
  (void)take_output(driver);
  advance(kSecond / 4);
  EXPECT_EQ(losses().missed_by_guests.count, losses().dropped - unread);
  EXPECT_EQ(losses().missed_by_guests.domid, 7);
  EXPECT_EQ(losses().missed.count, 0U);
  EXPECT_THAT(observer.warnings, Contains(HasSubstr("memory quota exceeded")));
}

TEST_F(SlowWatcher, A14_SlowDom0WatcherThrottlesDom0WritersAndLosesNoEvents) {
  auto& watcher = add_watch(connect());
  std::size_t read = 0;
  for (int i = 0; i < 10'000; ++i) {
    for (; dom0.is_backed_up(); ++read) {
      read_one(watcher);
      advance(kSecond / 4);
      server.end_iteration();
    }
    ASSERT_EQ(write(dom0, fmt::format("/shared/{}/{}", i % 100, long_name(i)), ""), "OK");
  }
  EXPECT_GT(read, 0U);
  EXPECT_EQ(read + take_output(watcher).size(), 10'000U);
  EXPECT_EQ(losses().coalesced + losses().dropped, 0U);
}

TEST_F(SlowWatcher, A14_StalledDom0WatcherReleasesWritersAndIsReportedAtTheLimit) {
  auto& kernel = add_watch(dom0_ring());
  flood(dom0, "/shared/devices/a", 3000);
  EXPECT_TRUE(dom0.is_backed_up());
  advance(kSecond);
  EXPECT_FALSE(dom0.is_backed_up());
  flood(dom0, "/shared/devices/b", 3000);
  EXPECT_FALSE(dom0.is_backed_up());
  EXPECT_LE(kernel.outbox.unsent_bytes(), kQueueLimit);
  EXPECT_EQ(take_output(kernel).front(), "event /shared/devices t");
  EXPECT_GT(losses().missed.count, 3000U);
  EXPECT_EQ(server_status(server).missed_events_watcher, "dom0 connection 77");
  EXPECT_THAT(observer.warnings, ElementsAre(HasSubstr("reached the limit of 1 MiB")));
}

TEST_F(SlowWatcher, A14_CongestedWatcherThrottlesNewClientsOnlyBriefly) {
  auto& watcher = add_watch(connect());
  flood(dom0, "/shared/devices", 3000);
  auto& newcomer = connect();
  for (int i = 0; i < 4; ++i) {
    ASSERT_TRUE(newcomer.is_backed_up());
    read_one(watcher);
    advance(kSecond / 2);
  }
  EXPECT_FALSE(newcomer.is_backed_up());
  EXPECT_FALSE(dom0.is_backed_up());
}

TEST_F(SlowWatcher, G5_GuestThatReadsJustInTimeStopsThrottlingItsDriverDomain) {
  auto& frontend = add_watch(make_guest(6));
  int written = 0;
  const auto writes_until_throttled = [&] {
    int count = 0;
    while (count < 200 && write_if_ready(guest, fmt::format("/shared/{}", written++ % 200), ""))
      ++count;
    for (int tick = 0; tick < 3; ++tick) advance(kSecond / 4);
    (void)take_output(frontend);
    return count;
  };
  EXPECT_EQ(writes_until_throttled(), 20);
  EXPECT_EQ(writes_until_throttled(), 20);
  for (int i = 0; i < 20; ++i) ASSERT_EQ(writes_until_throttled(), 200);
}

TEST_F(SlowWatcher, G5_GuestCannotRaiseAnAlertWithItsOwnWatches) {
  auto& hostile = make_guest(6);
  for (int i = 0; i < 20; ++i) {
    ASSERT_EQ(watch(hostile, "/shared", std::to_string(i) + std::string(3000, 't')), "OK");
  }
  for (int i = 0; i < 10; ++i) ASSERT_EQ(write(guest, fmt::format("/shared/{}", i), ""), "OK");
  EXPECT_GT(losses().coalesced, 0U);
  EXPECT_EQ(losses().floods.count, 0U) << "the writer must not be reported as flooding";

  (void)take_output(hostile);
  set_quota(6, "memory", quota_usage(hostile, Quota::kMemory).used + 10'000);
  ASSERT_EQ(write(hostile, "/shared/own", ""), "OK");
  advance(kSecond / 4);
  EXPECT_GT(losses().dropped, 0U);
  EXPECT_EQ(losses().missed_by_guests.count, 0U);
}

TEST_F(SlowWatcher, D15_EventsFromBeforeARestartExpire) {
  daemon::SessionStream& output = new_output();
  {
    daemon::Outbox earlier;
    earlier.attach(output, 0, 0);
    for (int i = 0; i < 40; ++i) ASSERT_TRUE(earlier.append_event("/" + long_name(i), "t", {}));
  }
  domains.apply(store::DomainDiscovered{.domid = 7});
  auto& driver = server.add_connection(
      {.id = 99, .caller = {.domid = 7, .privileged = false}, .command = {}, .ring = true});
  driver.outbox.attach(output, 0, clock.now_us);
  advance(21 * kSecond);
  EXPECT_EQ(losses().expired, 40U);
}

TEST_F(SlowWatcher, A14_ClosingTheWatcherReleasesWriters) {
  auto& watcher = add_watch(connect());
  flood(dom0, "/shared/devices", 3000);
  ASSERT_TRUE(dom0.is_backed_up());
  server.remove_connection(watcher);
  EXPECT_FALSE(dom0.is_backed_up());
}

TEST_F(SlowWatcher, G5_GuestsNeverThrottleDom0) {
  add_watch(make_guest(7));
  flood(dom0, "/shared/devices", 3000);
  EXPECT_FALSE(dom0.is_backed_up());
}

// A queue that coalescing cannot shrink must not be rewritten for each event.
TEST_F(SlowWatcher, G7_FloodCostIsIndependentOfQueueLength) {
  auto& watcher = add_watch(make_guest(7));
  const auto cost = [&] {
    return cpu_us([&] {
      for (int i = 0; i < 5; ++i) flood(guest, "/shared/front");
    });
  };
  const auto empty_queue_cost = cost();
  (void)take_output(watcher);
  set_quota(7, "memory", 800'000);
  flood(dom0, "/shared/devices", 4000);
  EXPECT_LT(cost(), 10 * empty_queue_cost);
}

using EventBlame = QuotaTest;

TEST_F(EventBlame, FrontendCannotHaveItsBackendDisabled) {
  using daemon::responsible_for_event;
  EXPECT_EQ(responsible_for_event(guest, 7, "/local/domain/7/backend/vif/5/0/state"), 5);
  const std::string state = "/local/domain/5/device/vif/0/state";
  EXPECT_EQ(responsible_for_event(guest, 7, state), 5);
  EXPECT_EQ(responsible_for_event(make_guest(7), 5, state), 5);
  EXPECT_EQ(responsible_for_event(dom0, 5, state), 5);
  EXPECT_EQ(
      responsible_for_event(guest, daemon::CrashLedger::kHost, "/local/domain/7/device/vif/0"), 5);
  EXPECT_EQ(responsible_for_event(guest, 7, "/other"), 5);
  EXPECT_EQ(responsible_for_event(dom0, 7, "/other"), 7);
}

TEST_F(SlowWatcher, CoalescingKeepsPartlySentAndSpecialEvents) {
  auto& watcher = add_watch(add_watch(connect()), "@releaseDomain");
  ASSERT_EQ(write(guest, "/shared/front/first", ""), "OK");
  const std::string first(watcher.outbox.sendable());
  watcher.outbox.sent(1);
  server.delivery().fire_special("@releaseDomain");
  flood(guest, "/shared/front");
  ASSERT_GT(losses().coalesced, 0U);
  ASSERT_TRUE(watcher.outbox.sendable().starts_with(first.substr(1)));
  watcher.outbox.sent(first.size() - 1);
  EXPECT_THAT(take_output(watcher),
              IsSupersetOf({"event @releaseDomain t", "event /shared/front t"}));
}

TEST_F(SlowWatcher, FloodIsNotReportedIfTheWatcherCausedItOrHasStalled) {
  set_quota(5, "nodes", 0);
  flood(add_watch(guest, "/shared/own"), "/shared/own");
  ASSERT_GT(losses().coalesced, 0U);
  add_watch(make_guest(6), "/shared/other");
  ASSERT_EQ(write(guest, "/shared/other", ""), "OK");
  advance(kSecond);
  const std::uint64_t coalesced = losses().coalesced;
  flood(guest, "/shared/other");
  ASSERT_GT(losses().coalesced, coalesced);
  EXPECT_EQ(losses().floods.count, 0U);
}

TEST_F(SlowWatcher, HostEventsAreCoalescedForAGuestAtTheQueueLimit) {
  auto& driver = add_watch(make_guest(7));
  flood(dom0, "/shared/devices", 5000);
  EXPECT_LE(driver.outbox.unsent_bytes(), kQueueLimit);
  EXPECT_EQ(take_output(driver).front(), "event /shared/devices t");
  EXPECT_EQ(losses().missed.count + losses().dropped, 0U);
}

TEST_F(SlowWatcher, EventsThatCannotBeCoalescedAreDroppedAtTheQueueLimit) {
  auto& watcher = connect();
  for (int i = 0; i < 300; ++i) {
    ASSERT_EQ(watch(watcher, "/shared", std::to_string(i) + std::string(4000, 't')), "OK");
  }
  ASSERT_EQ(write(dom0, "/shared", ""), "OK");
  EXPECT_LE(watcher.outbox.unsent_bytes(), kQueueLimit);
  EXPECT_EQ(take_output(watcher).size() + losses().dropped, 300U);
  EXPECT_EQ(losses().missed.count, losses().dropped);
  EXPECT_THAT(observer.warnings, ElementsAre(HasSubstr("dropped a watch event for dom0")));
}

TEST_F(SlowWatcher, DropsWithAnEmptyQueueExceedTheMemoryQuota) {
  auto& full = add_watch(make_guest(7));
  set_quota(7, "memory", quota_usage(full, Quota::kMemory).used);
  ASSERT_EQ(write(dom0, "/shared/a", ""), "OK");
  advance(kSecond / 4);
  EXPECT_EQ(quota_usage(full, Quota::kMemory).exceeded, 1U);
  EXPECT_EQ(losses().missed_by_guests.count, 0U);
}

TEST_F(SlowWatcher, DropsAreReportedIfTheGuestReadsSoonAfterwards) {
  auto& driver = add_watch(make_guest(7));
  set_quota(7, "memory", 20'000);
  flood(dom0, "/shared/devices", 100);
  advance(kSecond / 4);
  EXPECT_EQ(losses().missed_by_guests.count, 0U);
  (void)take_output(driver);
  advance(kSecond / 4);
  EXPECT_EQ(losses().missed_by_guests.count, losses().dropped);
}

TEST_F(SlowWatcher, EachEventExpiresAtItsOwnTime) {
  auto& stalled = add_watch(make_guest(7));
  ASSERT_EQ(write(dom0, "/shared/old", ""), "OK");
  advance(15 * kSecond);
  ASSERT_EQ(write(dom0, "/shared/new", ""), "OK");
  advance(5 * kSecond);
  EXPECT_EQ(losses().expired, 1U);
  advance(15 * kSecond - 1);
  EXPECT_THAT(take_output(stalled), ElementsAre("event /shared/new t"));
}

TEST_F(SlowWatcher, WriterMayDisconnectWhileItIsThrottled) {
  auto& watcher = add_watch(connect());
  flood(dom0, "/shared/devices", 3000);
  auto& writer = connect();
  ASSERT_TRUE(writer.is_backed_up());
  server.remove_connection(writer);
  (void)take_output(watcher);
  server.end_iteration();
  EXPECT_FALSE(dom0.is_backed_up());
}

class NoEventTimeout : public QuotaTest {
 protected:
  NoEventTimeout() : QuotaTest(FakeJournal::Mode::kImmediate, {.watch_event_timeout_us = 0}) {}
};

TEST_F(NoEventTimeout, EventsNeverExpireAndSocketsThrottleGuestsIndefinitely) {
  ASSERT_EQ(watch(guest, "own", "t"), "OK");
  ASSERT_EQ(watch(connect(), "/local/domain/5/watched", "t"), "OK");
  for (int i = 0; i < 20; ++i) ASSERT_EQ(write(guest, fmt::format("watched/{}", i), ""), "OK");
  ASSERT_EQ(write(dom0, "/local/domain/5/own", ""), "OK");
  for (int i = 0; i < 3; ++i) {
    clock.now_us += 1000 * kSecond;
    (void)server.tick();
  }
  EXPECT_THAT(take_output(guest), ElementsAre("event own t"));
  EXPECT_FALSE(guest.ready());
}

TEST_F(SlowWatcher, ExpiryReleasesTheWriterOfTheExpiredEvents) {
  auto& stalled = add_watch(make_guest(7));
  ASSERT_EQ(write(guest, "/shared/a", ""), "OK");
  ASSERT_EQ(quota_usage(guest, Quota::kOutstanding).used, 1U);
  EXPECT_EQ(stalled.outbox.expire(clock.now_us), 1U);
  EXPECT_EQ(quota_usage(guest, Quota::kOutstanding).used, 0U);
}

TEST_F(SlowWatcher, UnreadRepliesNeverExpire) {
  auto& stalled = add_watch(make_guest(7));
  send_request(stalled, wire::kRead, zstrings({"/missing"}));
  for (int i = 0; i < 2; ++i) {
    ASSERT_EQ(write(guest, "/shared/a", ""), "OK");
    advance(21 * kSecond);
    advance(kSecond);
  }
  EXPECT_THAT(take_output(stalled), ElementsAre("EACCES"));
}

TEST_F(SlowWatcher, FloodIsNotCoalescedWhileItIsASmallPartOfTheQueue) {
  auto& watcher = add_watch(connect());
  flood(dom0, "/shared/devices", 1000);
  flood(guest, "/shared/front", 400);
  EXPECT_EQ(take_output(watcher).size(), 1400U);
}

TEST_F(SlowWatcher, StrikesLastForThirtySecondsOnALongRunningHost) {
  advance(1000 * kSecond);
  auto& frontend = add_watch(make_guest(6));
  const auto throttles_writer = [&] {
    EXPECT_EQ(write(guest, "/shared", ""), "OK");
    const bool held = quota_usage(guest, Quota::kOutstanding).used != 0;
    for (int tick = 0; tick < 3; ++tick) advance(kSecond / 4);
    (void)take_output(frontend);
    return held;
  };
  EXPECT_TRUE(throttles_writer());
  EXPECT_TRUE(throttles_writer());
  advance(28 * kSecond);
  EXPECT_FALSE(throttles_writer());
  advance(2 * kSecond);
  EXPECT_TRUE(throttles_writer());
}

TEST_F(SlowWatcher, EachTickTriesToSendToACongestedSocket) {
  auto& watcher = add_watch(connect());
  flood(dom0, "/shared/devices", 3000);
  std::vector<Connection*> sockets;
  server.delivery().take_dirty(sockets);
  advance(kSecond / 4);
  server.delivery().take_dirty(sockets);
  EXPECT_THAT(sockets, ElementsAre(&watcher));
}

TEST_F(SlowWatcher, B9_EventIsDroppedAndCountedOnlyIfItExceedsAMessage) {
  const std::string token(protocol::kMaxPayload - sizeof "/shared/a" - 1, 't');
  auto& watcher = connect();
  ASSERT_EQ(watch(watcher, "/shared", token), "OK");
  for (const char* path : {"/shared/a", "/shared/ab"}) ASSERT_EQ(write(dom0, path, ""), "OK");
  EXPECT_THAT(take_output(watcher), ElementsAre("event /shared/a " + token));
  EXPECT_EQ(std::pair(losses().dropped, watcher.outbox.event_counts().dropped),
            (std::pair<std::uint64_t, std::uint64_t>(1, 1)));
  EXPECT_THAT(observer.warnings, ElementsAre(HasSubstr("its path and token exceed 4096 bytes")));
}

TEST_F(SlowWatcher, D16_EventMayFillTheMemoryQuotaExactly) {
  auto& watcher = add_watch(make_guest(7));
  const std::size_t event_bytes = protocol::kHeaderSize + sizeof "/shared/a" + sizeof "t";
  set_quota(7, "memory", quota_usage(watcher, Quota::kMemory).used + event_bytes);
  for (const char* path : {"/shared/ab", "/shared/a"}) ASSERT_EQ(write(dom0, path, ""), "OK");
  EXPECT_THAT(take_output(watcher), ElementsAre("event /shared/a t"));
  EXPECT_EQ(watcher.outbox.event_counts().dropped, 1U);
}

TEST_F(SlowWatcher, D16_InheritedEventsAreExemptUpToHalfOfTheQuota) {
  daemon::SessionStream& output = new_output();
  daemon::Outbox earlier;
  earlier.attach(output, 0, 0);
  for (int i = 0; i < 40; ++i) ASSERT_TRUE(earlier.append_event("/" + long_name(i), "t", {}));
  const std::size_t inherited = earlier.unsent_bytes();
  domains.apply(store::DomainDiscovered{.domid = 7});
  auto& driver = server.add_connection(
      {.id = 99, .caller = {.domid = 7, .privileged = false}, .command = {}, .ring = true});
  driver.outbox.attach(output, 0, clock.now_us);
  for (const std::size_t quota : {inherited, 4 * inherited}) {
    set_quota(7, "memory", quota);
    const std::size_t free = quota == inherited ? quota / 2 : quota;
    auto& backpressure = server.delivery().backpressure();
    EXPECT_TRUE(backpressure.reserve_space(driver, daemon::kHostSource, free));
    EXPECT_FALSE(backpressure.reserve_space(driver, daemon::kHostSource, free + 1));
  }
}

TEST_F(SlowWatcher, A14_Dom0WritersWaitExactlyWhileTheQueueIsMoreThanHalfFull) {
  auto& watcher = add_watch(connect());
  for (int i = 0; watcher.outbox.unsent_bytes() <= kQueueLimit / 2; ++i) {
    ASSERT_FALSE(dom0.is_backed_up());
    // Each event has 2048 bytes.
    ASSERT_EQ(write(dom0, fmt::format("/shared/{:n<2021}", i), ""), "OK");
  }
  server.end_iteration();
  EXPECT_TRUE(dom0.is_backed_up());
  std::vector<Connection*> woken;
  server.delivery().take_dirty(woken);
  read_one(watcher);
  server.end_iteration();
  EXPECT_FALSE(dom0.is_backed_up());
  server.delivery().take_dirty(woken);
  EXPECT_THAT(woken, ElementsAre(&dom0));
}

TEST_F(SlowWatcher, G5_OnlyLargeCommitsUseUpTheBudgetForEvents) {
  auto& backpressure = server.delivery().backpressure();
  for (int i = 0; i < 100; ++i) ASSERT_NE(backpressure.budget_for(guest.id(), 100).bytes, 0U);
  EXPECT_NE(backpressure.budget_for(guest.id(), 101).bytes, 0U);
  EXPECT_NE(backpressure.budget_for(guest.id(), 4096 - 101).bytes, 0U);
  EXPECT_NE(backpressure.budget_for(guest.id(), 100).bytes, 0U);
  EXPECT_EQ(backpressure.budget_for(guest.id(), 101).bytes, 0U);
}

TEST_F(SlowWatcher, G5_FloodIsBlamedOnALivingWriterUnlessAGuestsWatchesCausedIt) {
  auto& driver = make_guest(7);
  const auto is_blamed = [&](Connection& watcher, daemon::EventSource writer, std::size_t events) {
    const daemon::EventLosses before = losses();
    ++clock.now_us;
    server.delivery().backpressure().record_flood(watcher, writer, {events, events});
    EXPECT_EQ(losses().coalesced, before.coalesced + events);
    if (losses().floods.count == before.floods.count) return false;
    EXPECT_EQ(losses().floods.count, before.floods.count + 1);
    EXPECT_EQ(losses().floods.time_us, clock.now_us);
    return true;
  };
  EXPECT_FALSE(is_blamed(dom0, guest.id(), 0));
  EXPECT_TRUE(is_blamed(dom0, guest.id(), 2));
  EXPECT_FALSE(is_blamed(driver, guest.id(), 31));
  EXPECT_TRUE(is_blamed(driver, guest.id(), 32));
  EXPECT_FALSE(is_blamed(guest, guest.id(), 32));
  EXPECT_FALSE(is_blamed(dom0, 4711, 32));
  guest.receives_events = false;
  EXPECT_FALSE(is_blamed(dom0, guest.id(), 32));
}

}  // namespace
}  // namespace vxs::test
