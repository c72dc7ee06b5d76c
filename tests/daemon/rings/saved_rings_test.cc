// Tests rings across a clean shutdown, after which their state exists only in the checkpoint. Also
// tests that transaction ids and credits are not reset when a session is lost.
#include "daemon/transport/saved_rings.hh"

#include <random>

#include "store/journal/checkpoint_format.hh"
#include "tests/daemon/rings/kept_fixture.hh"

namespace vxs::test {
namespace {

using daemon::test::make_area;
using daemon::test::pattern;
using support::RingGuest;

// --- clean shutdown and restart --------------------------------------------------

class SavedRings : public KeptRingTest {
 protected:
  std::uint32_t begin(DomId domid) {
    return static_cast<std::uint32_t>(
        std::stoul(call(domid, wire::kTransactionStart, zstrings({""}))));
  }
  std::string end(DomId domid, std::uint32_t tx) {
    return call(domid, wire::kTransactionEnd, zstrings({"T"}), tx);
  }
  // Makes domain 1 cause a conflict in a transaction of domain 2, which costs it a credit (E13).
  void cost_a_credit() {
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
  std::string half;
  for (int round = 0; round < 3; ++round) {
    const std::string name = std::to_string(round);
    ASSERT_EQ(call(1, wire::kWatch, zstrings({"/w" + name, "t"})), "OK");
    const auto tx = begin(1);
    ASSERT_EQ(write(1, "/made" + name, "in it", tx), "OK");
    std::string asked;
    for (std::uint32_t id = 1; id <= 3; ++id) {
      asked += RingGuest::frame(wire::kRead, zstrings({"/large"}), 0, id);
    }
    half = RingGuest::frame(wire::kWrite, zstrings({"/half" + name}) + large, 0, 4);
    guest.put(asked);
    signal(1);
    for (int i = 0; i < 10; ++i) pass();
    guest.put(half, 700);
    signal(1);
    for (int i = 0; i < 3; ++i) pass();
    ASSERT_EQ(word(guest, protocol::kRingReqCons), word(guest, protocol::kRingReqProd));
    ASSERT_EQ(write(2, "/w" + name, "1"), "OK");
    stop();
    guest.take(300);  // the guest keeps reading while the daemon is down
    start_anew();
    ASSERT_EQ(restored, 3U) << "expected the rings of dom0 and both guests";
    std::string rest = half.substr(700);
    std::string got;
    for (int i = 0; i < 200 && !got.ends_with('4'); ++i) {
      rest.erase(0, guest.put(rest));
      guest.take(300);
      signal(1);
      pass();
      while (const auto frame = guest.next()) {
        const bool event = frame->header.type == wire::kWatchEvent;
        got += event ? "e" : std::to_string(frame->header.req_id);
        if (!event && frame->header.req_id < 4) {
          EXPECT_TRUE(frame->payload == large);
        }
      }
    }
    EXPECT_EQ(got, "123e4");
    EXPECT_TRUE(read(1, "/half" + name) == large);
    EXPECT_EQ(end(1, tx), "OK");
    EXPECT_EQ(read(2, "/made" + name), "in it");
    restart();  // a restored slot survives a crash like any other
    EXPECT_NE(begin(1), tx);
  }
}

// Simulates another daemon serving the ring in between without writing to the journal (--durability
// memory).
TEST_F(SavedRings, DiscardsSavedSessionIfRingHasAdvanced) {
  auto& guest = introduce(1);
  const auto tx = begin(1);
  ASSERT_EQ(write(1, "/a", "1", tx), "OK");
  guest.put(RingGuest::frame(wire::kWrite, zstrings({"/half"}) + std::string(2000, 'h')), 900);
  signal(1);
  for (int i = 0; i < 3; ++i) pass();
  stop();
  guest.page().store(protocol::kRingRspProd, word(guest, protocol::kRingRspProd) + 19);
  guest.page().store(protocol::kRingRspCons, word(guest, protocol::kRingRspProd));
  start_anew();
  EXPECT_EQ(read(1, "/a", tx), "ENOENT");
  EXPECT_EQ(write(1, "/a", "2"), "OK");
  EXPECT_EQ(read(1, "/a"), "2");
}

// --- transaction ids -------------------------------------------------------------

// Regression test: a guest thread that still had an old transaction id wrote into another thread's
// transaction.
TEST_F(SavedRings, Bug_TransactionIdsOfLostSessionAreNotReused) {
  introduce(1);
  std::set<std::uint32_t> known{begin(1)};
  for (int round = 0; round < 20; ++round) {
    die(false);
    start_anew();
    const auto next = begin(1);
    for (const auto old : known) {
      EXPECT_EQ(write(1, "/of-the-old-one", "v", old), "ENOENT");
      EXPECT_EQ(end(1, old), "ENOENT");
    }
    EXPECT_LT(next, 1U << 31) << "some clients would parse the id as negative";
    EXPECT_TRUE(known.insert(next).second);
    EXPECT_EQ(end(1, next), "OK");
    if (round % 3 == 0) known.insert(begin(1));
    // Also test a crash before the next request.
    if (round % 4 == 0) restart();
  }
  EXPECT_EQ(read(1, "/of-the-old-one"), "ENOENT");
}

TEST(FirstUnusedTx, IsFarFromIdsOfPreviousRuns) {
  for (std::uint64_t run = 1; run < 3000; ++run) {
    const auto first = daemon::first_unused_tx(run);
    EXPECT_GE(first, 1U << 30);
    EXPECT_LT(first, 1U << 31);
    // The distance is the number of ids that the earlier run could allocate without a collision.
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
  for (int i = 0; i < 3; ++i) cost_a_credit();
  ASSERT_LT(credits(1), 5);
  const auto left = credits(1);
  restart();
  EXPECT_EQ(credits(1), left);
  restart();
  EXPECT_EQ(credits(1), left) << "a second restart must not change the credits";
  stop();
  start_anew();
  EXPECT_EQ(credits(1), left);
  EXPECT_EQ(credits(2), 5);
  stop();
  auto page = guest(1).page();
  for (const auto index : {protocol::kRingReqCons, protocol::kRingReqProd}) {
    page.store(index, page.load(index) + 8);
  }
  start_anew();
  EXPECT_EQ(credits(1), left) << "invalidating the saved session must not refill the credits";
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
    const auto room = slot.input_room(input);
    const std::string asked = pattern(connection, input);
    std::copy(asked.begin(), asked.end(), room.begin());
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
    slot.set_ring_begun(connection + 5);
    slot.set_credits_back(99);
    return slot;
  }
};

TEST_F(SavedRingBytes, RoundTrips) {
  const auto area = make_area();
  area->set_tag(0xABCD'EF01'2345'6789);
  const auto& full = add(*area, 3, 4000, 100'000, 9000);
  const auto& idle = add(*area, 4, 0, 0, 0);
  (void)daemon::test::open_slot(*area, 5);  // socket sessions are not saved
  const auto saved = daemon::save_rings(*area, store::kMaxRingsBytes);
  EXPECT_EQ(saved.left_out, 0U);

  const auto again = make_area();
  ASSERT_EQ(daemon::restore_rings(saved.bytes, *again), 2U);
  EXPECT_EQ(again->tag(), area->tag());
  EXPECT_EQ(again->open_count(), 2U);
  for (const auto* before : {&full, &idle}) {
    const auto* after = daemon::test::find_slot(*again, before->connection());
    ASSERT_NE(after, nullptr);
    const auto is = after->progress();
    const auto was = before->progress();
    EXPECT_EQ(after->kind(), daemon::SessionKind::kRing);
    EXPECT_EQ(after->input(is.in_begin), before->input(was.in_begin));
    EXPECT_EQ(after->sendable(), before->sendable());
    EXPECT_EQ(after->output().view(is.out_begin, after->sent()),
              before->output().view(was.out_begin, before->sent()));
    EXPECT_EQ(after->log().view(is.log_begin, is.log_end),
              before->log().view(was.log_begin, was.log_end));
    EXPECT_EQ(is.handled, was.handled);
    EXPECT_EQ(after->next_tx(), before->next_tx());
    EXPECT_EQ(after->req_cons(), before->req_cons());
    EXPECT_EQ(after->rsp_prod(), before->rsp_prod());
    EXPECT_EQ(after->ring_begun(), before->ring_begun());
    EXPECT_EQ(after->credits_back(), before->credits_back());
  }
  // If the daemon crashes right after the restore, the next daemon must accept the slots.
  const auto adopted = daemon::test::adopt(again->fd());
  EXPECT_TRUE(adopted->damage().empty());
  EXPECT_EQ(adopted->open_count(), 2U);
}

TEST_F(SavedRingBytes, OmitsLargestRingFirst) {
  const auto area = make_area();
  for (ConnectionId connection = 1; connection <= 6; ++connection) {
    (void)add(*area, connection, 0, connection == 2 ? 500'000 : 100, 0);
  }
  const auto saved = daemon::save_rings(*area, 10'000);
  EXPECT_LE(saved.bytes.size(), 10'000U);
  EXPECT_EQ(saved.left_out, 1U);
  const auto again = make_area();
  EXPECT_EQ(daemon::restore_rings(saved.bytes, *again), 5U);
  EXPECT_EQ(daemon::test::find_slot(*again, 2), nullptr);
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
  const auto again = make_area();
  ASSERT_EQ(daemon::restore_rings(saved.bytes, *again), 1U);
  EXPECT_EQ(daemon::test::find_slot(*again, 1)->sendable(), event.substr(1024) + reply);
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
  EXPECT_GT(saved.left_out, 0U);
  const auto again = make_area();
  ASSERT_TRUE(daemon::restore_rings(saved.bytes, *again));
  EXPECT_NE(daemon::test::find_slot(*again, 7), nullptr);
}

// The checkpoint's checksum protects the saved rings, but even arbitrary bytes must not cause an
// invalid memory access.
TEST_F(SavedRingBytes, CorruptInputIsRejectedOrHarmless) {
  const auto area = make_area();
  area->set_tag(77);
  (void)add(*area, 3, 50, 60, 40);
  (void)add(*area, 4, 10, 10, 10);
  const std::string good = daemon::save_rings(*area, store::kMaxRingsBytes).bytes;
  const auto look = [](std::string_view bytes) {
    const auto other = make_area();
    const auto count = daemon::restore_rings(bytes, *other);
    EXPECT_EQ(other->open_count(), count.value_or(0));
    // The restored slots must pass the same validation as after a crash.
    EXPECT_TRUE(daemon::test::adopt(other->fd())->damage().empty());
    return count.has_value();
  };
  ASSERT_TRUE(look(good));
  EXPECT_FALSE(look(""));
  for (std::size_t size = 2; size < good.size(); ++size) {
    // The result is ignored, because a prefix that ends after the tag or the first ring is valid.
    (void)look(std::string_view(good).substr(0, size));
  }
  EXPECT_FALSE(look(good.substr(0, good.size() - 1)));
  EXPECT_FALSE(look(good + good.substr(1))) << "duplicate connections must be rejected";
  std::mt19937 random(5);
  for (int i = 0; i < 500; ++i) {
    std::string bad = good;
    for (auto flips = random() % 3 + 1; flips > 0; --flips) {
      bad[random() % bad.size()] = static_cast<char>(random());
    }
    (void)look(bad);
  }
  // A ring whose data exceeds the capacity of a slot is skipped, and the restore still succeeds.
  std::string large;
  store::append_varint(large, 77);
  for (int i = 0; i < 10; ++i) store::append_varint(large, 0);
  store::append_varint(large, 20'000);
  large += std::string(20'000, 'x') + std::string(2, '\0');
  const auto other = make_area();
  EXPECT_EQ(daemon::restore_rings(large, *other), 0U);
  EXPECT_EQ(other->open_count(), 0U);
}

}  // namespace
}  // namespace vxs::test
