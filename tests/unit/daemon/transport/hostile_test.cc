// Tests guests that violate the ring protocol.
//
// IDs such as A17 in test names refer to docs/internals/conformance.md.
#include <atomic>
#include <cstdlib>
#include <random>
#include <thread>

#include "tests/support/long_run.hh"
#include "tests/unit/daemon/transport/ring_fixture.hh"

namespace vxs::test {
namespace {

using daemon::kFeatureReconnect;
using Random = std::independent_bits_engine<std::mt19937, 32, std::uint32_t>;

class HostileRingTest : public RingTest {
 protected:
  // Overwrites a ring index, signals the daemon and runs the loop.
  void set_index(const Guest& guest, std::size_t offset, std::uint32_t value) {
    page(guest).store(offset, value);
    signal(guest);
    run_until_idle();
  }
  std::string oversized_header() {
    return support::RingGuest::frame(wire::kRead, "").replace(12, 4, "\x01\x10\0\0", 4);  // 4097
  }
  void expect_disabled(Guest& guest, std::uint32_t error) {
    EXPECT_EQ(page(guest).error(), error);
    EXPECT_TRUE(guest.connection->is_disabled());
    // The daemon must ignore further requests and must not modify the page.
    (void)take_messages(guest);
    page(guest).zero_indices();
    guest.ring->write_to_ring(support::RingGuest::frame(wire::kRead, zstrings({"/"})));
    const auto before = guest.memory->bytes;
    const auto requests = server.counters().requests;
    signal(guest);
    rings.scan(100);
    run_until_idle();
    EXPECT_EQ(server.counters().requests, requests);
    EXPECT_TRUE(guest.memory->bytes == before);
  }
};

TEST_F(HostileRingTest, A17_InvalidRequestIndexDisablesRing) {
  for (const std::uint32_t distance : {1025U, 4096U, 0x80000000U, 0xffffffffU}) {
    Guest& guest = introduce(1);
    set_index(guest, protocol::kRingReqProd, page(guest).load(protocol::kRingReqCons) + distance);
    expect_disabled(guest, 2);
    release(guest);
    guests.clear();
    xen.destroy_domain(1);
  }
}

TEST_F(HostileRingTest, A17_InvalidReplyIndexDisablesRingOnNextWrite) {
  Guest& guest = introduce(1);
  set_index(guest, protocol::kRingRspCons, 5);  // not checked until there is a reply to write
  EXPECT_FALSE(guest.connection->is_disabled());
  guest.ring->write_to_ring(support::RingGuest::frame(wire::kRead, zstrings({"/"})));
  signal(guest);
  run_until_idle();
  expect_disabled(guest, 2);
}

TEST_F(HostileRingTest, A7_OversizedMessageDisablesRing) {
  Guest& guest = introduce(1);
  guest.ring->write_to_ring(support::RingGuest::frame(wire::kRead, zstrings({"/x"})) +
                            oversized_header());
  signal(guest);
  run_until_idle();
  EXPECT_EQ(server.counters().requests, 1U) << "the preceding request should be executed";
  expect_disabled(guest, 3);
}

TEST_F(HostileRingTest, A6_MaximumSizeMessageIsNotViolation) {
  Guest& guest = introduce(1);
  send(guest, support::RingGuest::frame(wire::kWrite, std::string(4096, 'x')));
  run_until_idle();
  EXPECT_EQ(take_messages(guest), Texts{"EINVAL"});
  EXPECT_FALSE(guest.connection->is_disabled());
}

TEST_F(HostileRingTest, A17_DisablingRingDropsWatchesTransactionsAndOutput) {
  Guest& guest = introduce(1);
  Guest& other = introduce(2);
  ASSERT_EQ(call(guest, wire::kWatch, zstrings({"/w", "t"})), "OK");
  ASSERT_EQ(call(guest, wire::kTransactionStart, zstrings({""})), "1");
  ASSERT_EQ(server.watches().size(), 1U);
  set_index(guest, protocol::kRingReqProd, 0x40000000);
  EXPECT_EQ(server.watches().size(), 0U);
  EXPECT_EQ(server.branch_count(), 0U);
  EXPECT_TRUE(guest.connection->outbox.empty());
  EXPECT_EQ(rings.ring_count(), 2U) << "the domain should stay introduced";
  ASSERT_EQ(write(other, "/w", "1"), "OK");
  EXPECT_TRUE(guest.connection->outbox.empty());
}

TEST_F(HostileRingTest, A17_DoesNotWriteErrorCodeWithoutErrorFeature) {
  Guest& guest = introduce(1, StartMode::kFresh, kFeatureReconnect);
  set_index(guest, protocol::kRingReqProd, 0x40000000);
  expect_disabled(guest, 0);
}

TEST_F(HostileRingTest, A18_ReintroductionReenablesRing) {
  Guest& guest = introduce(1);
  set_index(guest, protocol::kRingReqProd, 0x40000000);
  ASSERT_EQ(page(guest).error(), 2U);
  xen.at(1).channels[50] = 0;
  server.reset_ring(*guest.connection);
  rings.reintroduce(1, 50);
  guest.port = 50;
  EXPECT_EQ(page(guest).error(), 0U);
  EXPECT_EQ(read(guest, "/"), "");
}

TEST_F(HostileRingTest, A18_ReconnectReenablesRing) {
  Guest& guest = introduce(1);
  guest.ring->write_to_ring(oversized_header());
  signal(guest);
  run_until_idle();
  ASSERT_EQ(page(guest).error(), 3U);
  page(guest).set_connection(1);
  signal(guest);
  run_until_idle();
  EXPECT_EQ(page(guest).connection(), 0U);
  EXPECT_EQ(page(guest).error(), 0U);
  EXPECT_EQ(read(guest, "/"), "");
}

TEST_F(HostileRingTest, A17_RingStaysDisabledAcrossRestart) {
  Guest& guest = introduce(1);
  guest.ring->write_to_ring(oversized_header());
  signal(guest);
  run_until_idle();
  release(guest);
  introduce(1, StartMode::kResumed);
  expect_disabled(guest, 3);
}

TEST_F(HostileRingTest, A17_RepeatedViolationsDoNotFloodLog) {
  Guest& guest = introduce(1);
  for (int i = 0; i < 100; ++i) {
    set_index(guest, protocol::kRingReqProd, 0x40000000);
    ASSERT_TRUE(guest.connection->is_disabled());
    page(guest).set_connection(1);
    signal(guest);
    run_until_idle();
    ASSERT_FALSE(guest.connection->is_disabled());
  }
  EXPECT_EQ(observer.warnings.size(), 1U);
  clock.now_us += 11'000'000;
  set_index(guest, protocol::kRingReqProd, 0x40000000);
  ASSERT_EQ(observer.warnings.size(), 2U);
  EXPECT_NE(observer.warnings[1].find("99 similar messages"), std::string::npos);
}

class LowJournalSpaceRingTest : public RingTest {
 protected:
  LowJournalSpaceRingTest() : RingTest(FakeJournal::Mode::kImmediate, options()) {}
  static daemon::ServerOptions options() {
    daemon::ServerOptions options;
    options.journal_budget_bytes = 1'000'000;
    return options;
  }
};

// Regression test: the journal record for a reconnect was not charged to the guest, so a guest that
// had reached its limit on journal space could keep reconnecting indefinitely.
TEST_F(LowJournalSpaceRingTest, Bug_RepeatedReconnectsDoNotFillJournal) {
  domains.apply(store::DomainDiscovered{.domid = 1});
  domains.apply(store::DomainDiscovered{.domid = 2});
  Guest& guest = introduce(1);
  Guest& other = introduce(2);
  journal.journal_bytes = 620'000;
  const std::uint64_t before = journal.appended_bytes;
  bool reconnected = true;
  for (int i = 0; reconnected && i < 5000; ++i) {
    page(guest).set_connection(1);
    signal(guest);
    iterate();
    server.apply_throttling();
    reconnected = page(guest).connection() == 0;
  }
  EXPECT_FALSE(reconnected);
  EXPECT_LE(journal.appended_bytes - before, 5'000U / 2 + 100);
  EXPECT_LT(run_until_idle(), 10) << "the waiting ring must not keep the loop busy";
  guest.ring->write_to_ring(support::RingGuest::frame(wire::kWrite, zstrings({"/late"})));
  signal(guest);
  EXPECT_EQ(write(other, "/w", "1"), "OK");
  EXPECT_EQ(read(other, "/late"), "ENOENT");
  journal.journal_bytes = 100'000;  // a checkpoint freed segments
  (void)server.tick();
  signal(guest);
  run_until_idle();
  EXPECT_EQ(page(guest).connection(), 0U);
  guest.ring->clear_buffer();
  guest.received.clear();
  EXPECT_EQ(read(guest, "/w"), "1");
}

// Regression test: only the end of all throttling woke the ring, so the reset waited for a scan.
TEST_F(LowJournalSpaceRingTest, Bug_DelayedReconnectCompletesWhileGuestIsStillThrottled) {
  domains.apply(store::DomainDiscovered{.domid = 1});
  domains.apply(store::DomainDiscovered{.domid = 2});
  Guest& guest = introduce(1);
  introduce(2);
  journal.journal_bytes = 620'000;
  for (int i = 0; page(guest).connection() == 0 && i < 5000; ++i) {
    page(guest).set_connection(1);
    signal(guest);
    iterate();
    server.apply_throttling();
  }
  ASSERT_EQ(page(guest).connection(), 1U);
  // Nothing reports the end of the throttling to the transport, as if another reason remained.
  journal.journal_bytes = 100'000;
  server.wake();
  clock.now_us += 1'100'000;
  rings.poll_due_rings();
  rings.serve_backlog();
  EXPECT_EQ(page(guest).connection(), 0U);
}

TEST_F(HostileRingTest, A16_ToleratesGuestOverwritingConsumerIndex) {
  // The daemon owns req_cons and rsp_prod, but the guest can overwrite them.
  Guest& guest = introduce(1);
  ASSERT_EQ(read(guest, "/"), "");
  page(guest).store(protocol::kRingReqCons, page(guest).load(protocol::kRingReqProd) - 1024);
  signal(guest);
  run_until_idle();
  EXPECT_LE(server.counters().requests, 1U + 1024 / 16)
      << "at most one ring of stale data may be replayed";
  set_index(guest, protocol::kRingReqCons, page(guest).load(protocol::kRingReqProd) - 1025);
  EXPECT_TRUE(guest.connection->is_disabled());
}

TEST_F(HostileRingTest, A27_IgnoresSpuriousSignals) {
  Guest& guest = introduce(1);
  const auto before = guest.memory->bytes;
  for (int i = 0; i < 100; ++i) {
    signal(guest);
    iterate();
  }
  EXPECT_TRUE(guest.memory->bytes == before);
  EXPECT_FALSE(rings.has_backlog());
}

// Returns the amount of random data to test with: VXS_SIZE, or a default that takes one or
// two seconds.
std::uint64_t random_byte_count() { return support::run_size<std::uint64_t>(8'000'000); }

// Regression test: a request that is larger than the ring is consumed in parts. While the daemon
// waited for the next part, it treated every signal from the guest as progress and signalled back,
// even though the ring was empty.
TEST_F(HostileRingTest, Bug_IgnoresSpuriousSignalsDuringLargeRequest) {
  Guest& guest = introduce(1);
  const std::string bytes =
      support::RingGuest::frame(wire::kWrite, zstrings({"/long"}) + std::string(3000, 'x'));
  const std::size_t written = guest.ring->write_to_ring(bytes);
  signal(guest);
  run_until_idle();
  const auto notified = xen.at(1).notification_count;
  for (int i = 0; i < 10; ++i) {
    signal(guest);
    run_until_idle();
  }
  EXPECT_EQ(xen.at(1).notification_count, notified);
  send(guest, std::string_view(bytes).substr(written));
  run_until_idle();
  EXPECT_EQ(take_messages(guest), Texts{"OK"});
}

// Arbitrary page contents and indices must affect only the domain that owns the page.
TEST_F(HostileRingTest, A16_RandomPageContentsDoNotAffectOtherGuests) {
  constexpr DomId kVictim = 100;
  constexpr DomId kAttackers = 16;
  Guest& victim = introduce(kVictim);
  for (DomId domid = 1; domid <= kAttackers; ++domid) introduce(domid);
  Random random(static_cast<std::uint32_t>(support::run_seed(7)));
  const std::uint64_t total_bytes = random_byte_count();
  std::uint64_t bytes_done = 0;
  for (int round = 0; bytes_done < total_bytes; ++round) {
    Guest& attacker = guests.at(static_cast<DomId>(1 + random() % kAttackers));
    if (attacker.connection->is_disabled()) {
      page(attacker).set_connection(1);
      signal(attacker);
      run_until_idle();
    }
    for (std::size_t offset = 0; offset < 2080; offset += 4) {
      if (offset < 2048 || random() % 2 == 0) page(attacker).store(offset, random());
    }
    bytes_done += 2080;
    if (random() % 4 != 0) {  // usually make the indices valid
      const std::uint32_t index = random();
      page(attacker).store(protocol::kRingReqCons, index);
      page(attacker).store(protocol::kRingReqProd, index + random() % 1025);
      page(attacker).store(protocol::kRingRspCons, index);
      page(attacker).store(protocol::kRingRspProd, index + random() % 1025);
      // Also write a plausible header at the consumer index.
      const auto header = protocol::encode_header({.type = random() % 30, .len = random() % 64});
      for (std::uint32_t i = 0; i < 16 && random() % 16 != 0; ++i) {
        attacker.memory->bytes[(index + i) % 1024] = static_cast<std::byte>(header[i]);
      }
    }
    page(attacker).set_connection(random() % 8 == 0 ? 1 : 0);
    signal(attacker);
    iterate();
    if (round % 256 == 0) {
      ASSERT_EQ(write(victim, "/victim", std::to_string(round)), "OK");
      ASSERT_EQ(rings.ring_count(), kAttackers + 1U);
      for (const auto& [domid, guest] : guests) {
        ASSERT_LE(guest.connection->outbox.unsent_bytes(), 256U * 1024 + 4112);
      }
    }
  }
  EXPECT_FALSE(victim.connection->is_disabled());
  EXPECT_GT(server.counters().requests, total_bytes / 10'000)
      << "some of the random data should parse as requests";
}

// Another thread changes the indices, control words and data while the daemon reads them. TSan must
// report no races.
TEST_F(HostileRingTest, A16_ConcurrentPageChangesDoNotAffectOtherGuests) {
  Guest& victim = introduce(1);
  Guest& attacker = introduce(2);
  std::atomic<bool> stop = false;
  std::thread hammer([&, view = page(attacker)] {
    Random random(static_cast<std::uint32_t>(support::run_seed(3)));
    while (!stop.load(std::memory_order_relaxed)) {
      for (int i = 0; i < 64; ++i) view.store(random() % 512 * 4, random());
      const std::uint32_t index = random();
      view.store(protocol::kRingReqCons, index);
      view.store(index % 1024 & ~3U, random() % 27);
      view.store(((index % 1024 & ~3U) + 12) % 1024, random() % 100);
      view.store(protocol::kRingReqProd, index + random() % 1100);
      view.store(protocol::kRingRspCons, index);
      view.store(protocol::kRingRspProd, index + random() % 1100);
      view.set_connection(random() % 4);
      view.set_error(random());
    }
  });
  for (int round = 0; round < 3000; ++round) {
    signal(attacker);
    iterate();
    if (round % 100 == 0) {
      EXPECT_EQ(write(victim, "/victim", std::to_string(round)), "OK");
    }
  }
  stop = true;
  hammer.join();
  EXPECT_FALSE(victim.connection->is_disabled());
  EXPECT_EQ(read(victim, "/victim"), "2900");
}

TEST_F(HostileRingTest, A17_HistoryRecordsTheKindOfViolation) {
  introduce(1).ring->write_to_ring(oversized_header());
  signal(guests.at(1));
  set_index(introduce(2), protocol::kRingReqProd, 5000);
  ASSERT_EQ(journal.refusals.size(), 2U);
  EXPECT_EQ(journal.refusals[0].text, "1 RING  E2BIG 1");
  EXPECT_EQ(journal.refusals[1].text, "2 RING  EINVAL 1");
}

TEST_F(HostileRingTest, A17_OnlyAReportedViolationKeepsAResumedRingDisabled) {
  DomId domid = 0;
  for (const std::uint32_t features :
       {daemon::kOfferedFeatures, std::uint32_t{kFeatureReconnect}}) {
    for (std::uint32_t error = 0; error <= 4; ++error) {
      page(create(++domid)).set_error(error);
      EXPECT_EQ(introduce(domid, StartMode::kResumed, features).connection->is_disabled(),
                features != kFeatureReconnect && (error == 2 || error == 3))
          << features << ' ' << error;
    }
  }
}

}  // namespace
}  // namespace vxs::test
