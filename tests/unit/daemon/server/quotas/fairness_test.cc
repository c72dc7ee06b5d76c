// Tests fairness between clients: outstanding requests, event expiry, conflict credits and guarded
// transactions.
//
// IDs such as G5 in test names refer to docs/internals/conformance.md.
#include <memory>

#include "tests/support/daemon/quota_fixture.hh"

namespace vxs::test {
namespace {

using config::Quota;
using testing::Each;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::StartsWith;

class Fairness : public QuotaTest {
 protected:
  void make_world_writable(const std::string& path) {
    ASSERT_EQ(write(dom0, path, "0"), "OK");
    ASSERT_EQ(set_perms(dom0, path, {"b0"}), "OK");
  }
};

TEST_F(Fairness, G5_TwentyEventsUnreadByAnotherGuestThrottleWriter) {
  auto& stuck = make_guest(6);
  make_world_writable("/shared");
  ASSERT_EQ(watch(stuck, "/shared", "t"), "OK");
  (void)take_output(stuck);
  for (int i = 0; i < 20; ++i) {
    ASSERT_TRUE(guest.ready()) << i;
    ASSERT_TRUE(write_if_ready(guest, "/shared/" + std::to_string(i), ""));
  }
  EXPECT_FALSE(guest.ready());
  EXPECT_EQ(quota_usage(guest, Quota::kOutstanding).used, 20U);
  server.apply_throttling();
  EXPECT_TRUE(rings.throttled_domains[5]);
  EXPECT_FALSE(rings.throttled_domains.contains(6));
  EXPECT_EQ(write(dom0, "/shared/dom0", ""), "OK");  // dom0 is not throttled
  const auto first = protocol::decode_frame(stuck.outbox.sendable());
  stuck.outbox.sent(first.consumed);  // the watcher reads one event
  server.apply_throttling();
  EXPECT_FALSE(rings.throttled_domains[5]);
  EXPECT_TRUE(guest.ready());
  check_accounting();
}

TEST_F(Fairness, G5_OwnAndInitialEventsAreNotOutstanding) {
  make_world_writable("/shared");
  ASSERT_EQ(watch(guest, "/shared", "t"), "OK");
  for (int i = 0; i < 40; ++i) {
    ASSERT_TRUE(guest.ready()) << i;
    send_request(guest, wire::kWrite, zstrings({"/shared/" + std::to_string(i)}));
    (void)take_output(guest);
  }
  EXPECT_EQ(quota_usage(guest, Quota::kOutstanding).used, 0U);
}

TEST_F(Fairness, Bug_G5_StalledSocketThrottlesWriterUntilTimeoutAndLosesNoEvents) {
  make_world_writable("/shared");
  auto& idle = connect();
  for (const char* path : {"/shared", "/other"}) {
    ASSERT_EQ(watch(idle, path, path), "OK");
  }
  (void)take_output(idle);
  int written = 0;
  while (write_if_ready(guest, "/shared/" + std::to_string(written), "")) ++written;
  EXPECT_EQ(written, 20);
  std::vector<daemon::Connection*> sockets;
  const auto advance = [&](std::int64_t time) {
    server.delivery().take_dirty(sockets);  // nothing is sent, as if the socket were full
    clock.now_us += time;
    (void)server.tick();
  };
  advance(19'900'000);
  EXPECT_FALSE(guest.ready());
  advance(200'000);
  EXPECT_TRUE(guest.ready());
  for (int i = 0; i < 100; ++i) ASSERT_TRUE(write_if_ready(guest, "/shared/again", ""));
  Texts expected;
  for (int i = 0; i < 20; ++i) expected.push_back(fmt::format("event /shared/{} /shared", i));
  expected.emplace_back("event /shared/again /shared");
  EXPECT_EQ(take_output(idle), expected);
  EXPECT_FALSE(idle.is_closing());
  ASSERT_TRUE(write_if_ready(guest, "/shared/x", ""));
  EXPECT_THAT(take_output(idle), ElementsAre("event /shared/x /shared"))
      << "the watcher should have caught up";
  check_accounting();
}

// Regression test: a frontend that did not read its ring limited its driver domain to 20 writes
// every 20 s.
TEST_F(Fairness, Bug_G6_RingStalledForOneSecondStopsThrottlingWriters) {
  auto& stuck = make_guest(6);
  make_world_writable("/shared");
  ASSERT_EQ(watch(stuck, "/shared", "t"), "OK");
  (void)take_output(stuck);
  std::vector<daemon::Connection*> ignored;
  const auto advance = [&](std::int64_t time) {
    server.delivery().take_dirty_rings(ignored);  // nothing is sent, as if the ring were full
    clock.now_us += time;
    (void)server.tick();
  };
  advance(250'000);
  int written = 0;
  const auto try_write = [&] {
    return write_if_ready(guest, "/shared/" + std::to_string(written % 900), "");
  };
  while (try_write()) ++written;
  EXPECT_EQ(written, 20);
  advance(900'000);
  EXPECT_FALSE(guest.ready());
  advance(200'000);
  for (; written < 5000; ++written) ASSERT_TRUE(try_write()) << written;
  const auto memory = static_cast<std::size_t>(quota_usage(stuck, Quota::kMemory).used);
  EXPECT_LE(memory, 64U * 1024 + 4096);
  // Once the watcher reads again, its unread events throttle the writer again.
  (void)take_output(stuck);
  for (written = 0; try_write(); ++written) ASSERT_LT(written, 20);
  check_accounting();
}

TEST_F(Fairness, Bug_G5_SlowGuestReceivesEveryEventFromDom0) {
  auto& slow = make_guest(6);
  make_world_writable("/shared");
  ASSERT_EQ(watch(slow, "/shared", "t"), "OK");
  (void)take_output(slow);
  ASSERT_EQ(write(dom0, "/shared", ""), "OK");  // an event with the watch's own path
  for (int i = 0; i < 600; ++i) {
    ASSERT_EQ(write(dom0, "/shared/" + std::to_string(i), ""), "OK");
  }
  const Texts events = take_output(slow);
  ASSERT_EQ(events.size(), 601U);
  EXPECT_EQ(events.back(), "event /shared/599 t");
  ASSERT_EQ(write(dom0, "/shared/x", ""), "OK");
  EXPECT_THAT(take_output(slow), ElementsAre("event /shared/x t"));
}

TEST_F(Fairness, Bug_G5_SingleChangeFiresEachOfManyWatches) {
  constexpr std::size_t kWatches = 600;
  auto& reader = make_guest(6);
  set_quota(6, "watches", kWatches);
  make_world_writable("/shared");
  for (std::size_t i = 0; i < kWatches; ++i) {
    ASSERT_EQ(watch(reader, "/shared", std::to_string(i)), "OK");
  }
  (void)take_output(reader);
  ASSERT_EQ(write(dom0, "/shared/x", ""), "OK");
  const auto events = take_output(reader);
  EXPECT_EQ(events.size(), kWatches);
  EXPECT_THAT(events, Each(StartsWith("event /shared/x ")));
}

// Regression test: a guest's large transaction was blocked by its own guard, which should delay
// only the conflicting writes of other guests.
TEST_F(Fairness, Bug_G7_LargeTransactionCommitsDespiteContinuousWritesToReadSet) {
  auto& other = make_guest(6);
  make_world_writable("/shared");
  const auto id = start(guest);
  ASSERT_EQ(call(guest, wire::kDirectory, zstrings({"/shared"}), id), "");
  for (int i = 0; i < 400; ++i) ASSERT_EQ(write(guest, "/shared/n", std::to_string(i), id), "OK");
  const std::string payload = zstrings({"T"});
  const protocol::Header end{.type = wire::kTransactionEnd, .req_id = 1, .tx_id = id, .len = 2};
  int iterations = 0;
  do {
    ASSERT_LT(++iterations, 1000);
    (void)write_if_ready(other, "/shared", std::to_string(iterations));
  } while (!server.prepare(guest, end, payload));
  EXPECT_EQ(other.wait_reason(), daemon::Connection::Wait::kAdmission)
      << "the other guest should wait for the final rebase";
  server.handle(guest, end, payload);
  EXPECT_NE(guest.wait_reason(), daemon::Connection::Wait::kAdmission);
  EXPECT_THAT(take_output(guest), ElementsAre("OK"));
}

TEST_F(Fairness, G5_UnreadRepliesCountTowardsPerDomainOutstandingLimit) {
  set_quota(5, "outstanding", 3);
  for (int i = 0; i < 3; ++i) send_request(guest, wire::kRead, zstrings({"none"}));
  EXPECT_FALSE(guest.ready());
  server.apply_throttling();
  EXPECT_TRUE(rings.throttled_domains[5]);
  (void)take_output(guest);
  server.apply_throttling();
  EXPECT_FALSE(rings.throttled_domains[5]);
}

TEST_F(Fairness, D15_EventsExpireAfter20SecondsAndWriterResumes) {
  auto& stuck = make_guest(6);
  make_world_writable("/shared");
  ASSERT_EQ(watch(stuck, "/shared", "t"), "OK");
  (void)take_output(stuck);
  while (write_if_ready(guest, "/shared/" + std::to_string(clock.now_us), "")) clock.now_us += 1;
  std::vector<daemon::Connection*> rings;
  server.delivery().take_dirty_rings(rings);  // nothing is sent, as if the ring were full
  clock.now_us += 19'900'000;
  (void)server.tick();
  EXPECT_EQ(server.delivery().backpressure().losses().expired, 0U);
  clock.now_us += 200'000;
  server.delivery().take_dirty_rings(rings);
  (void)server.tick();
  EXPECT_TRUE(guest.ready());
  EXPECT_EQ(server.delivery().backpressure().losses().expired, 20U);
  EXPECT_TRUE(stuck.outbox.empty());
  check_accounting();
}

TEST_F(Fairness, D15_EventsForSocketsAndPrivilegedRingsNeverExpire) {
  daemon::Connection::Peer peer;
  peer.id = 77;
  peer.ring = true;
  auto& kernel = with_output(server.add_connection(std::move(peer)));
  auto& socket = connect();
  for (auto* connection : {&kernel, &socket}) ASSERT_EQ(watch(*connection, "/w", "t"), "OK");
  ASSERT_EQ(write(dom0, "/w", ""), "OK");
  clock.now_us += 3600'000'000;
  (void)server.tick();
  EXPECT_THAT(take_output(kernel), ElementsAre("event /w t"));
  EXPECT_THAT(take_output(socket), ElementsAre("event /w t"));
}

TEST_F(Fairness, D14_IdenticalEventsMergeAndHoldOneRequest) {
  auto& stuck = make_guest(6);
  make_world_writable("/shared");
  ASSERT_EQ(watch(stuck, "/shared", "t"), "OK");
  (void)take_output(stuck);
  for (int i = 0; i < 100; ++i) ASSERT_TRUE(write_if_ready(guest, "/shared", ""));
  EXPECT_EQ(quota_usage(guest, Quota::kOutstanding).used, 1U);
  EXPECT_THAT(take_output(stuck), ElementsAre("event /shared t"));
  EXPECT_EQ(quota_usage(guest, Quota::kOutstanding).used, 0U);
}

TEST_F(Fairness, G5_DisablingWatcherUnthrottlesWriter) {
  auto& stuck = make_guest(6);
  make_world_writable("/shared");
  ASSERT_EQ(watch(stuck, "/shared", "t"), "OK");
  (void)take_output(stuck);
  for (int i = 0; write_if_ready(guest, "/shared/" + std::to_string(i), ""); ++i) {
  }
  server.disable_ring(stuck);
  EXPECT_TRUE(guest.ready());
  server.remove_connection(stuck);
  check_accounting();
}

TEST_F(Fairness, E13_EachConflictWithDom0CostsOneCredit) {
  make_world_writable("/shared");
  for (int i = 0; i < 2; ++i) {
    const auto id = start(dom0);
    ASSERT_EQ(read(dom0, "/shared", id), std::to_string(i));
    ASSERT_EQ(write(guest, "/shared", "x"), "OK");
    // The second write belongs to the same conflict, so it costs no further credit.
    ASSERT_EQ(write(guest, "/shared", std::to_string(i + 1)), "OK");
    ASSERT_EQ(write(dom0, "/result", "", id), "OK");
    ASSERT_EQ(end(dom0, id), "EAGAIN");
  }
  EXPECT_EQ(guest.account->credits(), 3);
}

TEST_F(Fairness, E13_RingIsThrottledUntilCreditsRefill) {
  for (Seq seq = 1; seq <= 5; ++seq) guest.account->charge_credit(clock.now_us, seq);
  EXPECT_FALSE(guest.ready());
  server.apply_throttling();
  EXPECT_TRUE(rings.throttled_domains[5]);
  ASSERT_TRUE(server.next_wake_us().has_value());
  clock.now_us = *server.next_wake_us();
  server.wake();
  server.apply_throttling();
  EXPECT_FALSE(rings.throttled_domains[5]);
  EXPECT_TRUE(guest.ready());
}

TEST_F(Fairness, E13_ConflictOnWritersOwnNodeCostsNoCredit) {
  auto& reader = make_guest(6);
  ASSERT_EQ(write(guest, "state", "0"), "OK");
  ASSERT_EQ(set_perms(guest, "state", {"n5", "r6"}), "OK");
  const auto cause_conflict = [&](const std::string& path, const std::string& value) {
    const auto id = start(reader);
    (void)read(reader, path, id);
    EXPECT_EQ(write(guest, path, value), "OK");
    EXPECT_EQ(write(reader, "data", "", id), "OK");
    EXPECT_EQ(end(reader, id), "EAGAIN");
  };
  for (int i = 1; i < 4; ++i) cause_conflict("/local/domain/5/state", std::to_string(i));
  EXPECT_EQ(guest.account->credits(), 5);
  make_world_writable("/shared");
  cause_conflict("/shared", "1");
  EXPECT_EQ(guest.account->credits(), 4);
  EXPECT_EQ(reader.account->credits(), 5);
}

// Regression test: a commit cost its writer one credit for every transaction that it made fail, so
// a guest with ten open transactions could get another guest throttled after a single write.
TEST_F(Fairness, Bug_E13_CommitCostsAtMostOneCredit) {
  auto& reader = make_guest(6);
  make_world_writable("/shared");
  const auto conflict_with_writes = [&](int writes) {
    std::vector<std::uint32_t> ids;
    for (int i = 0; i < 8; ++i) {
      ids.push_back(start(reader));
      (void)read(reader, "/shared", ids.back());
    }
    for (int i = 0; i < writes; ++i) {
      EXPECT_EQ(write(guest, "/shared", std::to_string(clock.now_us++)), "OK");
    }
    for (const auto id : ids) {
      EXPECT_EQ(write(reader, "data", std::to_string(id), id), "OK");
      EXPECT_EQ(end(reader, id), "EAGAIN");
    }
  };
  conflict_with_writes(1);
  EXPECT_EQ(guest.account->credits(), 4);
  conflict_with_writes(3);
  EXPECT_EQ(guest.account->credits(), 3);
}

// Regression test: a guest could keep a transaction open indefinitely, and other guests lost
// conflict credits when it failed.
TEST_F(Fairness, Bug_E13_ConflictWithOldGuestTransactionCostsNoCredit) {
  auto& reader = make_guest(6);
  make_world_writable("/shared");
  const auto credits_after_conflict = [&](daemon::Connection& loser, std::int64_t age_us) {
    const auto id = start(loser);
    (void)read(loser, "/shared", id);
    EXPECT_EQ(write(guest, "/shared", std::to_string(clock.now_us)), "OK");
    clock.now_us += age_us;
    EXPECT_EQ(write(loser, "data", std::to_string(clock.now_us), id), "OK");
    EXPECT_EQ(end(loser, id), "EAGAIN");
    return guest.account->credits();
  };
  EXPECT_EQ(credits_after_conflict(reader, 50'001), 5);
  EXPECT_EQ(credits_after_conflict(reader, 40'000), 4);
  EXPECT_EQ(credits_after_conflict(dom0, 10'000'000), 4)
      << "should refill to 5 credits and then lose one";
}

// Fairness requirement: dom0 can commit a transaction of 8 requests on a node that 16 guests write
// continuously.
TEST_F(Fairness, J3_Dom0CommitsWithin10TriesAnd1SecondAgainst16Writers) {
  std::vector<daemon::Connection*> guests;
  for (DomId domid = 20; domid < 36; ++domid) guests.push_back(&make_guest(domid));
  make_world_writable("/hot");
  const std::int64_t start_us = clock.now_us;
  std::uint64_t writes = 0;
  const auto hammer = [&] {
    clock.now_us += 500;  // one loop iteration
    for (auto* writer : guests) {
      if (write_if_ready(*writer, "/hot", std::to_string(++writes))) continue;
    }
    if (const auto due = server.next_wake_us(); due && *due <= clock.now_us) server.wake();
    server.end_iteration();
    server.apply_throttling();
  };
  int tries = 0;
  std::string result = "EAGAIN";
  while (result == "EAGAIN" && tries < 20) {
    ++tries;
    const auto id = start(dom0);
    hammer();
    for (int i = 0; i < 3; ++i) {
      (void)read(dom0, "/hot", id);
      hammer();
      (void)write(dom0, "/copy" + std::to_string(i), "", id);
      hammer();
    }
    result = end(dom0, id);
    hammer();
  }
  EXPECT_EQ(result, "OK");
  EXPECT_LE(tries, 10);
  EXPECT_LE(clock.now_us - start_us, 1'000'000);
  EXPECT_GT(writes, 16U * 10);
  EXPECT_GT(server.admission().delayed_writes(), 0U);
}

TEST_F(Fairness, GuardDelaysOnlyConflictingGuestWritesForAtMost50Ms) {
  make_world_writable("/hot");
  make_world_writable("/cold");
  for (int i = 0; i < 3; ++i) {
    const auto id = start(dom0);
    (void)read(dom0, "/hot", id);
    ASSERT_EQ(write(guest, "/hot", "w" + std::to_string(i)), "OK");
    (void)write(dom0, "/result", "", id);
    ASSERT_EQ(end(dom0, id), "EAGAIN");
    clock.now_us += 100'000;
    server.wake();
  }
  const auto id = start(dom0);
  EXPECT_EQ(write(guest, "/cold", "1"), "OK");
  EXPECT_EQ(read(guest, "/hot"), "w2");
  EXPECT_EQ(write(dom0, "/hot", "from dom0"), "OK");
  send_request(guest, wire::kWrite, zstrings({"/hot"}) + "late");
  EXPECT_TRUE(take_output(guest).empty());
  EXPECT_FALSE(guest.ready());
  EXPECT_EQ(server.next_wake_us(), clock.now_us + 50'000);
  clock.now_us += 49'999;
  server.end_iteration();
  EXPECT_TRUE(take_output(guest).empty());
  clock.now_us += 1;
  server.end_iteration();
  EXPECT_THAT(take_output(guest), ElementsAre("OK"));
  EXPECT_EQ(read(dom0, "/hot"), "late");
  EXPECT_EQ(server.next_wake_us(), std::nullopt);
  EXPECT_EQ(end(dom0, id, "F"), "OK");
}

TEST_F(Fairness, GuardEndsWithTransactionAndHeldWritesAreDroppedWithRing) {
  make_world_writable("/hot");
  for (int i = 0; i < 3; ++i) {
    const auto id = start(dom0);
    (void)read(dom0, "/hot", id);
    ASSERT_EQ(write(guest, "/hot", "w" + std::to_string(i)), "OK");
    (void)write(dom0, "/result", "", id);
    ASSERT_EQ(end(dom0, id), "EAGAIN");
  }
  auto& other = make_guest(6);
  const auto id = start(dom0);
  send_request(guest, wire::kWrite, zstrings({"/hot"}) + "held");
  send_request(other, wire::kRm, zstrings({"/hot"}));
  const auto committer = [&] {
    auto& third = make_guest(7);
    const auto third_id = start(third);
    EXPECT_EQ(write(third, "/hot", "in a transaction", third_id), "OK");
    send_request(third, wire::kTransactionEnd, zstrings({"T"}), third_id);
    EXPECT_TRUE(take_output(third).empty());  // the commit is held too
    return &third;
  }();
  server.reset_ring(other);
  server.remove_connection(*committer);
  EXPECT_EQ(read(dom0, "/hot", id), "w2");
  EXPECT_EQ(write(dom0, "/result", "won", id), "OK");
  EXPECT_EQ(end(dom0, id), "OK");
  EXPECT_EQ(read(dom0, "/hot"), "w2");
  server.end_iteration();
  EXPECT_THAT(take_output(guest), ElementsAre("OK"));
  EXPECT_EQ(read(dom0, "/hot"), "held");
  EXPECT_TRUE(other.ready());
}

TEST_F(Fairness, GuestTransactionIsNotGuardedAfterConflicts) {
  auto& loser = make_guest(6);
  make_world_writable("/hot");
  for (int i = 0; i < 5; ++i) {
    const auto id = start(loser);
    (void)read(loser, "/hot", id);
    ASSERT_EQ(write(dom0, "/hot", "w" + std::to_string(i)), "OK");
    (void)write(loser, "x", "", id);
    ASSERT_EQ(end(loser, id), "EAGAIN");
  }
  (void)start(loser);
  EXPECT_EQ(write(guest, "/hot", "undelayed"), "OK");
  EXPECT_EQ(server.admission().delayed_writes(), 0U);
}

}  // namespace
}  // namespace vxs::test
