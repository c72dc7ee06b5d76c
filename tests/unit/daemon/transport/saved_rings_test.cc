// Tests rings across a clean shutdown, after which their state exists only in the checkpoint. Also
// tests that transaction IDs and credits are not reset when a session is lost.
//
// IDs such as E13 in test names refer to docs/internals/conformance.md.
#include "daemon/transport/saved_rings.hh"

#include <random>

#include "store/base/varint.hh"
#include "store/journal/format/checkpoint_format.hh"
#include "tests/support/daemon/preserved_ring_fixture.hh"

namespace vxs::test {
namespace {

using daemon::test::make_area;
using daemon::test::pattern;
using support::RingGuest;

// --- clean shutdown and restart --------------------------------------------------

class SavedRings : public PreservedRingTest {
 protected:
  std::uint32_t begin(DomId domid) {
    return static_cast<std::uint32_t>(
        std::stoul(call(domid, wire::kTransactionStart, zstrings({""}))));
  }
  std::string end(DomId domid, std::uint32_t tx) {
    return call(domid, wire::kTransactionEnd, zstrings({"T"}), tx);
  }
  // Makes domain 1 cause a conflict in a transaction of domain 2. This costs domain 1 a credit
  // (E13).
  void cause_conflict() {
    const auto tx = begin(2);
    (void)read(2, "/hot", tx);
    EXPECT_EQ(write(1, "/hot", std::to_string(clock.now_us)), "OK");
    EXPECT_EQ(write(2, "/mine", std::to_string(clock.now_us), tx), "OK");
    EXPECT_EQ(end(2, tx), "EAGAIN");
  }
  std::int64_t credits(DomId domid) { return connection(domid)->account->credits(); }
};

TEST_F(SavedRings, WholeSessionSurvivesCleanShutdown) {
  auto& guest = introduce(1);
  introduce(2);
  const std::string large(1900, 'z');
  ASSERT_EQ(write(2, "/large", large), "OK");
  std::string large_write;
  for (int round = 0; round < 3; ++round) {
    const std::string name = std::to_string(round);
    ASSERT_EQ(call(1, wire::kWatch, zstrings({"/w" + name, "t"})), "OK");
    const auto tx = begin(1);
    ASSERT_EQ(write(1, "/node" + name, "in-tx", tx), "OK");
    std::string requests;
    for (std::uint32_t id = 1; id <= 3; ++id) {
      requests += RingGuest::frame(wire::kRead, zstrings({"/large"}), 0, id);
    }
    large_write = RingGuest::frame(wire::kWrite, zstrings({"/half" + name}) + large, 0, 4);
    guest.write_to_ring(requests);
    signal(1);
    for (int i = 0; i < 10; ++i) iterate();
    guest.write_to_ring(large_write, 700);
    signal(1);
    for (int i = 0; i < 3; ++i) iterate();
    ASSERT_EQ(load_word(guest, protocol::kRingReqCons), load_word(guest, protocol::kRingReqProd));
    ASSERT_EQ(write(2, "/w" + name, "1"), "OK");
    stop();
    guest.read_from_ring(300);  // the guest keeps reading while the daemon is down
    cold_start();
    ASSERT_EQ(restored_ring_count, 3U) << "expected the rings of dom0 and both guests";
    std::string remainder = large_write.substr(700);
    std::string received;
    for (int i = 0; i < 200 && !received.ends_with('4'); ++i) {
      remainder.erase(0, guest.write_to_ring(remainder));
      guest.read_from_ring(300);
      signal(1);
      iterate();
      while (const auto frame = guest.next_frame()) {
        const bool event = frame->header.type == wire::kWatchEvent;
        received += event ? "e" : std::to_string(frame->header.req_id);
        if (!event && frame->header.req_id < 4) {
          EXPECT_TRUE(frame->payload == large);
        }
      }
    }
    EXPECT_EQ(received, "123e4");
    EXPECT_TRUE(read(1, "/half" + name) == large);
    EXPECT_EQ(end(1, tx), "OK");
    EXPECT_EQ(read(2, "/node" + name), "in-tx");
    restart();  // a restored slot survives a crash like any other
    EXPECT_NE(begin(1), tx);
  }
}

// The next daemon would take a blank page for that of a new domain.
TEST_F(SavedRings, ShutdownRestoresFeaturesThatTheGuestHasCleared) {
  auto& guest = introduce(1);
  const std::uint32_t features = guest.page().features();
  ASSERT_NE(features, 0U);
  guest.page().set_features(0);
  stop();
  EXPECT_EQ(guest.page().features(), features);
}

// Simulates another daemon that served the ring between the shutdown and this start, without
// writing to this journal.
TEST_F(SavedRings, DiscardsSavedSessionIfRingHasAdvanced) {
  auto& guest = introduce(1);
  const auto tx = begin(1);
  ASSERT_EQ(write(1, "/a", "1", tx), "OK");
  guest.write_to_ring(RingGuest::frame(wire::kWrite, zstrings({"/half"}) + std::string(2000, 'h')),
                      900);
  signal(1);
  for (int i = 0; i < 3; ++i) iterate();
  stop();
  guest.page().store(protocol::kRingRspProd, load_word(guest, protocol::kRingRspProd) + 19);
  guest.page().store(protocol::kRingRspCons, load_word(guest, protocol::kRingRspProd));
  cold_start();
  EXPECT_EQ(read(1, "/a", tx), "ENOENT");
  EXPECT_EQ(write(1, "/a", "2"), "OK");
  EXPECT_EQ(read(1, "/a"), "2");
}

// --- transaction IDs -------------------------------------------------------------

// Regression test: a guest thread that still had an old transaction ID wrote into another thread's
// transaction.
TEST_F(SavedRings, Bug_TransactionIdsOfLostSessionAreNotReused) {
  introduce(1);
  std::set<std::uint32_t> used_ids{begin(1)};
  for (int round = 0; round < 20; ++round) {
    crash(false);
    cold_start();
    const auto next = begin(1);
    for (const auto old : used_ids) {
      EXPECT_EQ(write(1, "/stale-tx-write", "v", old), "ENOENT");
      EXPECT_EQ(end(1, old), "ENOENT");
    }
    EXPECT_LT(next, 1U << 31) << "some clients would parse the id as negative";
    EXPECT_TRUE(used_ids.insert(next).second);
    EXPECT_EQ(end(1, next), "OK");
    if (round % 3 == 0) used_ids.insert(begin(1));
    // Also test a crash before the next request.
    if (round % 4 == 0) restart();
  }
  EXPECT_EQ(read(1, "/stale-tx-write"), "ENOENT");
}

TEST(FirstUnusedTx, IsFarFromIdsOfPreviousRuns) {
  for (std::uint64_t run = 1; run < 3000; ++run) {
    const auto first = daemon::first_unused_tx(run);
    EXPECT_GE(first, 1U << 30);
    EXPECT_LT(first, 1U << 31);
    // The distance is the number of IDs that the earlier run could allocate without a collision.
    for (std::uint64_t before = run > 10 ? run - 10 : 0; before < run; ++before) {
      const TxId distance = first - daemon::first_unused_tx(before);
      EXPECT_GT(distance, before + 1 == run ? 600'000'000U : 50'000'000U) << before << " " << run;
    }
  }
}

// --- credits ---------------------------------------------------------------------

TEST_F(SavedRings, E13_RestartDoesNotRefillCredits) {
  introduce(1);
  introduce(2);
  ASSERT_EQ(write(2, "/hot", "0"), "OK");
  ASSERT_EQ(credits(1), 5);
  for (int i = 0; i < 3; ++i) cause_conflict();
  ASSERT_LT(credits(1), 5);
  const auto remaining = credits(1);
  restart();
  EXPECT_EQ(credits(1), remaining);
  restart();
  EXPECT_EQ(credits(1), remaining) << "a second restart must not change the credits";
  stop();
  cold_start();
  EXPECT_EQ(credits(1), remaining);
  EXPECT_EQ(credits(2), 5);
  stop();
  auto page = guest(1).page();
  for (const auto index : {protocol::kRingReqCons, protocol::kRingReqProd}) {
    page.store(index, page.load(index) + 8);
  }
  cold_start();
  EXPECT_EQ(credits(1), remaining) << "invalidating the saved session must not refill the credits";
  // Credits still refill over time.
  clock.now_us += 1'000'000;
  run->server.wake();
  EXPECT_EQ(credits(1), 5);
  restart();
  EXPECT_EQ(credits(1), 5);
}

// --- serialisation ---------------------------------------------------------------

class SavedRingBytes : public testing::Test {
 protected:
  static daemon::SessionSlot& add(daemon::SessionArea& area, ConnectionId connection,
                                  std::size_t input, std::size_t output, std::size_t log) {
    auto& slot = daemon::test::open_slot(area, connection, daemon::SessionKind::kRing);
    const auto buffer = slot.input_buffer(input);
    const std::string requests = pattern(connection, input);
    std::copy(requests.begin(), requests.end(), buffer.begin());
    slot.add_input(input);
    EXPECT_TRUE(slot.output().append(pattern(connection + 1, output)));
    EXPECT_TRUE(slot.log().append(pattern(connection + 2, log)));
    slot.publish({.in_begin = input / 3,
                  .handled = 10 * connection,
                  .out_begin = 0,
                  .out_end = output,
                  .log_begin = log / 2,
                  .log_end = log});
    slot.finish_send(output / 4);
    slot.set_next_tx(static_cast<TxId>(7 * connection));
    slot.set_ring_indices(0xFFFF'FFF0U, static_cast<std::uint32_t>(connection));
    slot.set_ring_reset_seq(connection + 5);
    slot.set_credit_refill_time(99);
    return slot;
  }
};

TEST_F(SavedRingBytes, RoundTrips) {
  const auto area = make_area();
  area->set_hash_seed(0xABCD'EF01'2345'6789);
  const auto& full = add(*area, 3, 4000, 100'000, 9000);
  const auto& idle = add(*area, 4, 0, 0, 0);
  (void)daemon::test::open_slot(*area, 5);  // socket sessions are not saved
  const auto saved = daemon::save_rings(*area, store::kMaxRingsBytes);
  EXPECT_EQ(saved.omitted, 0U);

  const auto restored_area = make_area();
  ASSERT_EQ(daemon::restore_rings(saved.bytes, *restored_area), 2U);
  EXPECT_EQ(restored_area->hash_seed(), area->hash_seed());
  EXPECT_EQ(restored_area->open_count(), 2U);
  for (const auto* before : {&full, &idle}) {
    const auto* after = daemon::test::find_slot(*restored_area, before->connection());
    ASSERT_NE(after, nullptr);
    const auto new_progress = after->progress();
    const auto old_progress = before->progress();
    EXPECT_EQ(after->kind(), daemon::SessionKind::kRing);
    EXPECT_EQ(after->input(new_progress.in_begin), before->input(old_progress.in_begin));
    EXPECT_EQ(after->sendable(), before->sendable());
    EXPECT_EQ(after->output().view(new_progress.out_begin, after->sent()),
              before->output().view(old_progress.out_begin, before->sent()));
    EXPECT_EQ(after->log().view(new_progress.log_begin, new_progress.log_end),
              before->log().view(old_progress.log_begin, old_progress.log_end));
    EXPECT_EQ(new_progress.handled, old_progress.handled);
    EXPECT_EQ(after->next_tx(), before->next_tx());
    EXPECT_EQ(after->req_cons(), before->req_cons());
    EXPECT_EQ(after->rsp_prod(), before->rsp_prod());
    EXPECT_EQ(after->ring_reset_seq(), before->ring_reset_seq());
    EXPECT_EQ(after->credit_refill_time(), before->credit_refill_time());
  }
  // If the daemon crashes right after the restore, the next daemon must accept the slots.
  const auto adopted = daemon::test::adopt(restored_area->fd());
  EXPECT_TRUE(adopted->corruption_messages().empty());
  EXPECT_EQ(adopted->open_count(), 2U);
}

TEST_F(SavedRingBytes, OmitsLargestRingFirst) {
  const auto area = make_area();
  for (ConnectionId connection = 1; connection <= 6; ++connection) {
    (void)add(*area, connection, 0, connection == 2 ? 500'000 : 100, 0);
  }
  const auto saved = daemon::save_rings(*area, 10'000);
  EXPECT_LE(saved.bytes.size(), 10'000U);
  EXPECT_EQ(saved.omitted, 1U);
  const auto restored_area = make_area();
  EXPECT_EQ(daemon::restore_rings(saved.bytes, *restored_area), 5U);
  EXPECT_EQ(daemon::test::find_slot(*restored_area, 2), nullptr);
}

TEST_F(SavedRingBytes, DropsUnreadEventsBeforeOmittingRings) {
  const auto area = make_area();
  auto& slot = daemon::test::open_slot(*area, 1, daemon::SessionKind::kRing);
  const std::string event =
      RingGuest::frame(wire::kWatchEvent, zstrings({"/a", std::string(3000, 't')}));
  const std::string reply = RingGuest::frame(wire::kRead, "value");
  ASSERT_TRUE(slot.output().append(event + event + reply + event + event));
  slot.publish({.out_end = slot.output().end()});
  slot.finish_send(1024);
  const auto saved = daemon::save_rings(*area, 10'000);
  EXPECT_EQ(saved.lost_events, 1U);
  const auto restored_area = make_area();
  ASSERT_EQ(daemon::restore_rings(saved.bytes, *restored_area), 1U);
  EXPECT_EQ(daemon::test::find_slot(*restored_area, 1)->sendable(), event.substr(1024) + reply);
}

TEST_F(SavedRingBytes, GuestsCannotDisplaceDom0) {
  const auto area = make_area();
  for (ConnectionId connection = 1; connection <= 6; ++connection) {
    (void)add(*area, connection, 0, 1000, 0);
  }
  daemon::SessionSlot& dom0 =
      *area->open_slot({.connection = 7, .kind = daemon::SessionKind::kRing, .peer = {}}).value();
  ASSERT_TRUE(dom0.output().append(pattern(7, 8000)));
  dom0.publish({.out_end = 8000});
  const auto saved = daemon::save_rings(*area, 10'000);
  EXPECT_GT(saved.omitted, 0U);
  const auto restored_area = make_area();
  ASSERT_TRUE(daemon::restore_rings(saved.bytes, *restored_area));
  EXPECT_NE(daemon::test::find_slot(*restored_area, 7), nullptr);
}

// The checkpoint's checksum protects the saved rings, but even arbitrary bytes must not cause an
// invalid memory access.
TEST_F(SavedRingBytes, CorruptInputIsRejectedOrHarmless) {
  const auto area = make_area();
  area->set_hash_seed(77);
  (void)add(*area, 3, 50, 60, 40);
  (void)add(*area, 4, 10, 10, 10);
  const std::string good = daemon::save_rings(*area, store::kMaxRingsBytes).bytes;
  const auto try_restore = [](std::string_view bytes) {
    const auto other = make_area();
    const auto count = daemon::restore_rings(bytes, *other);
    EXPECT_EQ(other->open_count(), count.value_or(0));
    // The restored slots must pass the same validation as after a crash.
    EXPECT_TRUE(daemon::test::adopt(other->fd())->corruption_messages().empty());
    return count.has_value();
  };
  ASSERT_TRUE(try_restore(good));
  EXPECT_FALSE(try_restore(""));
  for (std::size_t size = 2; size < good.size(); ++size) {
    // The result is ignored, because not every truncation is an error: a prefix that ends right
    // after the tag or after the first ring is valid.
    (void)try_restore(std::string_view(good).substr(0, size));
  }
  EXPECT_FALSE(try_restore(good.substr(0, good.size() - 1)));
  EXPECT_FALSE(try_restore(good + good.substr(1))) << "duplicate connections must be rejected";
  std::mt19937 random(5);
  for (int i = 0; i < 500; ++i) {
    std::string bad = good;
    for (auto flips = random() % 3 + 1; flips > 0; --flips) {
      bad[random() % bad.size()] = static_cast<char>(random());
    }
    (void)try_restore(bad);
  }
  // A ring whose data exceeds the capacity of a slot is skipped, and the restore still succeeds.
  std::string large;
  append_varint(large, 77);
  for (int i = 0; i < 10; ++i) append_varint(large, 0);
  append_varint(large, 20'000);
  large += std::string(20'000, 'x') + std::string(2, '\0');
  const auto other = make_area();
  EXPECT_EQ(daemon::restore_rings(large, *other), 0U);
  EXPECT_EQ(other->open_count(), 0U);
}

// Tries each limit up to the point at which everything fits.
TEST_F(SavedRingBytes, AnyLimitIsKeptAndCostsTheLargestGuestsAsLittleAsPossible) {
  const std::string event =
      RingGuest::frame(wire::kWatchEvent, zstrings({"/a", std::string(180, 't')}));
  const std::string reply = RingGuest::frame(wire::kRead, std::string(150, 'v'));
  const auto area = make_area();
  // dom0 has the most events, and guest n has n - 1.
  const auto output_of = [&](DomId domid) {
    std::string output = reply;
    for (int i = 1; i < (domid == 0 ? 6 : domid); ++i) output += event;
    return output;
  };
  for (const DomId domid : std::array<DomId, 5>{3, 1, 0, 4, 2}) {
    daemon::SessionSlot& slot = *area->open_slot({.connection = domid + 1U,
                                                  .kind = daemon::SessionKind::kRing,
                                                  .peer = {.domid = domid, .command = {}}})
                                     .value();
    ASSERT_TRUE(slot.output().append(output_of(domid)));
    slot.publish({.out_end = slot.output().end()});
  }
  using Loss = std::pair<std::size_t, std::size_t>;  // omitted rings, and rings without events
  std::vector<Loss> losses;
  for (std::size_t limit = 0; limit < 4000; ++limit) {
    const auto saved = daemon::save_rings(*area, limit);
    ASSERT_LE(saved.bytes.size(), limit);
    if (!losses.empty() && losses.back() == Loss(saved.omitted, saved.lost_events)) continue;
    losses.emplace_back(saved.omitted, saved.lost_events);
    if (saved.bytes.empty()) continue;
    EXPECT_LE(limit - saved.bytes.size(), 150 * (5 - saved.omitted)) << "the estimate is close";
    const auto restored = make_area();
    ASSERT_EQ(daemon::restore_rings(saved.bytes, *restored), 5 - saved.omitted);
    ASSERT_NE(daemon::test::find_slot(*restored, 1), nullptr) << "dom0 comes first";
    for (const daemon::SessionSlot* slot : restored->open_slots()) {
      const DomId domid = slot->peer().domid;
      EXPECT_EQ(slot->sendable(), domid + saved.lost_events > 4 ? reply : output_of(domid));
    }
  }
  EXPECT_EQ(losses, (std::vector<Loss>{
                        {5, 3}, {4, 3}, {3, 3}, {2, 3}, {1, 3}, {0, 3}, {0, 2}, {0, 1}, {0, 0}}));
}

TEST_F(SavedRingBytes, EachFieldAcceptsItsLargestValueAndNoMore) {
  constexpr std::uint64_t k32 = 0xFFFF'FFFF, k64 = ~std::uint64_t{0};
  // In the order of docs/internals/journal-format.md. `sent` is limited by the output.
  const std::array<std::uint64_t, 10> largest{k64, 0xFFFF, k32, k64, k64, k32, k32, k32, k32, 2};
  const auto encode = [](const auto& fields) {
    std::string bytes;
    append_varint(bytes, k64);
    for (const std::uint64_t field : fields) append_varint(bytes, field);
    return bytes + "\1i\2ou\3log";
  };
  const auto area = make_area();
  ASSERT_EQ(daemon::restore_rings(encode(largest), *area), 1U);
  const daemon::SessionSlot& slot = *area->open_slots().at(0);
  EXPECT_EQ(largest,
            (std::array<std::uint64_t, 10>{
                slot.connection(), slot.peer().domid, slot.peer().features, slot.ring_reset_seq(),
                slot.progress().handled, slot.next_tx(), slot.credit_refill_time(), slot.req_cons(),
                slot.rsp_prod(), slot.sent()}));
  for (std::size_t i = 0; i < largest.size(); ++i) {
    auto fields = largest;
    if (++fields[i] == 0) continue;
    EXPECT_EQ(daemon::restore_rings(encode(fields), *make_area()), std::nullopt) << i;
  }
}

TEST_F(SavedRingBytes, RingsWithoutASlotAreSkipped) {
  const auto area = make_area({.slots = 16, .output_limit = 1U << 16, .log_limit = 1U << 16});
  for (ConnectionId connection = 1; connection <= 8; ++connection) add(*area, connection, 1, 1, 1);
  const auto smaller = make_area();
  EXPECT_EQ(daemon::restore_rings(daemon::save_rings(*area, 10'000).bytes, *smaller),
            smaller->ring_limit());
}

}  // namespace
}  // namespace vxs::test
