// Tests that rings survive daemon crashes. A crash is injected at each crash point in turn, and
// must not be visible to guests.
//
// IDs such as A20 in test names refer to docs/internals/conformance.md.
#include <algorithm>

#include "tests/support/daemon/preserved_ring_fixture.hh"

namespace vxs::test {
namespace {

using support::RingGuest;

bool contains(const std::vector<std::string>& texts, const std::string& text) {
  return std::find(texts.begin(), texts.end(), text) != texts.end();
}

// --- one crash at the nth crash point --------------------------------------------

class PreservedRingCrash : public PreservedRingTest, public testing::WithParamInterface<int> {
 protected:
  void TearDown() override {
    for (const auto& request : committed_requests) {
      EXPECT_EQ(committed_requests.count(request), 1U)
          << "connection " << request.first << " request " << request.second
          << " was executed twice";
    }
  }
};

TEST_P(PreservedRingCrash, EachRequestGetsOneReplyAndNoEventIsLost) {
  introduce(1);
  introduce(2);
  injector.crash_after(GetParam());
  EXPECT_EQ(call(1, wire::kWatch, zstrings({"/w", "t"})), "OK");
  EXPECT_EQ(write(2, "/w/a", "1"), "OK");
  const auto tx =
      static_cast<std::uint32_t>(std::stoul(call(1, wire::kTransactionStart, zstrings({""}))));
  EXPECT_EQ(read(1, "/w/a", tx), "1");
  EXPECT_EQ(write(1, "/t", "data", tx), "OK");
  EXPECT_EQ(write(2, "/w/b", "2"), "OK");
  EXPECT_EQ(read(2, "/t"), "ENOENT");
  EXPECT_EQ(call(1, wire::kTransactionEnd, zstrings({"T"}), tx), "OK");
  EXPECT_EQ(read(2, "/t"), "data");
  const std::string large(1900, 'x');
  EXPECT_EQ(write(1, "/w/large", large), "OK");
  EXPECT_EQ(read(2, "/w/large"), large);
  EXPECT_EQ(call(1, wire::kWatch, zstrings({"/w", "t"})), "EEXIST");
  for (const char* path : {"/w t", "/w/a t", "/w/b t", "/w/large t"}) {
    EXPECT_TRUE(contains(events[1], path)) << path;
  }
  EXPECT_EQ(crash_count, injector.armed() ? 0 : 1) << "calls: " << injector.calls();
}

TEST_P(PreservedRingCrash, PipelinedRepliesStayInOrder) {
  auto& guest = introduce(1);
  std::string bytes;
  constexpr std::uint32_t kRequests = 12;
  for (std::uint32_t id = 1; id <= kRequests; ++id) {
    const bool large = id % 5 == 0;
    bytes += RingGuest::frame(
        wire::kWrite, zstrings({"/p"}) + std::to_string(id) + std::string(large ? 2000 : 0, 'y'), 0,
        id);
    bytes += RingGuest::frame(wire::kRead, zstrings({"/p"}), 0, 100 + id);
  }
  injector.crash_after(GetParam());
  std::vector<std::uint32_t> reply_ids;
  for (int i = 0; i < 3000 && reply_ids.size() < 2 * kRequests; ++i) {
    bytes.erase(0, guest.write_to_ring(bytes, 333));
    signal(1);
    iterate_or_restart();
    if (guest.read_from_ring(100)) signal(1);
    while (const auto frame = guest.next_frame()) {
      reply_ids.push_back(frame->header.req_id);
      const auto id = frame->header.req_id;
      if (id < 100) {
        EXPECT_EQ(frame->payload, std::string("OK\0", 3));
      } else {
        const std::string value = frame->payload.substr(0, frame->payload.find('y'));
        EXPECT_EQ(value, std::to_string(id - 100));
      }
    }
  }
  std::vector<std::uint32_t> expected_ids;
  for (std::uint32_t id = 1; id <= kRequests; ++id)
    expected_ids.insert(expected_ids.end(), {id, 100 + id});
  EXPECT_EQ(reply_ids, expected_ids);
  EXPECT_EQ(guest.buffered_bytes(), 0U);
}

TEST_P(PreservedRingCrash, A20_ReconnectIsAtomic) {
  auto& guest = introduce(1);
  introduce(2);
  ASSERT_EQ(call(1, wire::kWatch, zstrings({"/w", "t"})), "OK");
  const auto tx =
      static_cast<std::uint32_t>(std::stoul(call(1, wire::kTransactionStart, zstrings({""}))));
  // only part of the request fits
  guest.write_to_ring(RingGuest::frame(wire::kWrite, std::string(2000, 'x')));
  signal(1);
  iterate();
  ASSERT_EQ(write(2, "/w", "1"), "OK");
  injector.crash_after(GetParam());
  guest.page().set_connection(protocol::kRingReconnect);
  signal(1);
  for (int i = 0; i < 50 && guest.page().connection() != protocol::kRingConnected; ++i) {
    iterate_or_restart();
  }
  ASSERT_EQ(guest.page().connection(), protocol::kRingConnected);
  guest.clear_buffer();
  // The old session must already be gone, without a further restart.
  EXPECT_EQ(call(1, wire::kTransactionEnd, zstrings({"T"}), tx), "ENOENT");
  EXPECT_EQ(call(1, wire::kUnwatch, zstrings({"/w", "t"})), "ENOENT");
  EXPECT_EQ(write(1, "/w", "2"), "OK");
  EXPECT_EQ(read(2, "/w"), "2");
}

TEST_P(PreservedRingCrash, F3_ReintroductionIsAtomic) {
  auto& guest = introduce(1);
  ASSERT_EQ(call(1, wire::kWatch, zstrings({"/w", "t"})), "OK");
  ASSERT_NE(load_word(guest, protocol::kRingReqCons), 0U);
  injector.crash_after(GetParam());
  for (int i = 0; i < 2; ++i) {
    try {
      ASSERT_TRUE(run->server.lifecycle().introduce(1, 0, store_port(1)).has_value());
      break;
    } catch (const SimulatedCrash&) {
      restart();
      // The page and the slot must be reset if and only if the journal has recorded the reset.
      const bool was_reset = run->domains.watches_in_order(connection(1)->id()).empty();
      EXPECT_EQ(load_word(guest, protocol::kRingReqCons) == 0, was_reset);
      EXPECT_EQ(load_word(guest, protocol::kRingRspProd) == 0, was_reset);
      if (was_reset) break;
      EXPECT_EQ(call(1, wire::kWatch, zstrings({"/w", "t"})), "EEXIST");
    }
  }
  EXPECT_EQ(load_word(guest, protocol::kRingReqProd), 0U);
  EXPECT_EQ(call(1, wire::kWatch, zstrings({"/w", "t"})), "OK");
  restart();
  EXPECT_EQ(call(1, wire::kWatch, zstrings({"/w", "t"})), "EEXIST")
      << "the restart must not repeat the reset";
}

TEST_P(PreservedRingCrash, F3_SoftResetIsNotTreatedAsDomainDestruction) {
  auto& guest = introduce(1);
  ASSERT_EQ(call(1, wire::kWatch, zstrings({"/w", "t"})), "OK");
  // A soft reset closes all of the domain's ports, and the domain gets a new store port.
  xen.close_channels_to(1);
  xen.at(1).channels.clear();
  xen.at(1).channels[store_port(1)] = 0;
  const daemon::Port new_port = 77;
  xen.at(1).channels[new_port] = 0;
  injector.crash_after(GetParam());
  for (int i = 0; i < 2; ++i) {
    try {
      ASSERT_TRUE(run->server.lifecycle().introduce(1, 0, new_port).has_value());
      break;
    } catch (const SimulatedCrash&) {
      restart();
      ASSERT_NE(connection(1), nullptr) << "the domain was treated as destroyed";
      if (run->domains.watches_in_order(connection(1)->id()).empty()) break;
    }
  }
  injector.crash_after(-1);
  EXPECT_NE(xen.at(1).channels[new_port], 0U) << "the new port should be bound";
  EXPECT_EQ(load_word(guest, protocol::kRingReqProd), 0U);
  guest.write_to_ring(RingGuest::frame(wire::kRead, zstrings({"/"}), 0, 9));
  xen.signal(1, new_port);
  iterate();
  guest.read_from_ring();
  guest.clear_buffer();
}

TEST_P(PreservedRingCrash, F2_IntroductionIsAtomic) {
  auto& guest = create(1);
  guest.page().store(protocol::kRingReqCons, 77);
  guest.page().store(protocol::kRingReqProd, 77);
  guest.page().set_connection(protocol::kRingReconnect);
  injector.crash_after(GetParam());
  for (int i = 0; i < 2; ++i) {
    try {
      if (connection(1) == nullptr) {
        ASSERT_TRUE(run->server.lifecycle().introduce(1, 0, store_port(1)).has_value());
      }
      break;
    } catch (const SimulatedCrash&) {
      restart();
    }
  }
  ASSERT_NE(connection(1), nullptr);
  EXPECT_EQ(load_word(guest, protocol::kRingReqCons), 0U);
  EXPECT_EQ(guest.page().connection(), protocol::kRingConnected);
  EXPECT_EQ(write(1, "/a", "1"), "OK");
  EXPECT_EQ(run->sessions->open_count(), 2U) << "expected one slot each for dom0 and the guest";
}

TEST_P(PreservedRingCrash, ReleaseFreesAllRingState) {
  introduce(1);
  ASSERT_EQ(call(1, wire::kWatch, zstrings({"/w", "t"})), "OK");
  injector.crash_after(GetParam());
  for (int i = 0; i < 2 && connection(1) != nullptr; ++i) {
    try {
      ASSERT_TRUE(run->server.remover().release(1).has_value());
      iterate();
    } catch (const SimulatedCrash&) {
      restart();
    }
  }
  injector.crash_after(-1);
  EXPECT_EQ(connection(1), nullptr);
  EXPECT_EQ(run->sessions->open_count(), 1U);
  introduce(1);
  EXPECT_EQ(call(1, wire::kWatch, zstrings({"/w", "t"})), "OK");
}

INSTANTIATE_TEST_SUITE_P(AtEachCall, PreservedRingCrash, testing::Range(0, 140));

// --- other restart scenarios -----------------------------------------------------

TEST_F(PreservedRingTest, WholeSessionSurvivesRestarts) {
  auto& guest = introduce(1);
  introduce(2);
  ASSERT_EQ(call(1, wire::kWatch, zstrings({"/w", "t", "1"})), "OK");
  const auto tx =
      static_cast<std::uint32_t>(std::stoul(call(1, wire::kTransactionStart, zstrings({""}))));
  ASSERT_EQ(write(1, "/node", "in-tx", tx), "OK");
  events.clear();
  const std::string large(1900, 'z');
  ASSERT_EQ(write(2, "/large", large), "OK");
  // Leave one large reply partly written, two more queued, and a request partly received.
  std::string requests;
  for (std::uint32_t id = 1; id <= 3; ++id) {
    requests += RingGuest::frame(wire::kRead, zstrings({"/large"}), 0, id);
  }
  const std::string large_write = RingGuest::frame(wire::kWrite, zstrings({"/half"}) + large, 0, 4);
  guest.write_to_ring(requests);
  signal(1);
  for (int i = 0; i < 10; ++i) iterate();
  guest.write_to_ring(large_write, 700);
  signal(1);
  for (int i = 0; i < 3; ++i) iterate();
  EXPECT_EQ(load_word(guest, protocol::kRingReqCons), load_word(guest, protocol::kRingReqProd))
      << "the start of a request larger than the ring should be consumed";
  ASSERT_EQ(write(2, "/w/event", "1"), "OK");
  std::string remainder = large_write.substr(700);
  std::vector<std::string> received;
  for (int i = 0; i < 200 && received.size() < 5; ++i) {
    if (i % 3 == 0) restart();
    remainder.erase(0, guest.write_to_ring(remainder));
    if (guest.read_from_ring(300)) signal(1);
    signal(1);
    iterate();
    while (const auto frame = guest.next_frame()) {
      received.push_back(
          frame->header.type == wire::kWatchEvent ? "event" : std::to_string(frame->header.req_id));
      if (frame->header.req_id >= 1 && frame->header.req_id <= 3) {
        EXPECT_TRUE(frame->payload == large);
      }
    }
  }
  std::vector<std::string> replies = received;
  std::erase(replies, "event");
  EXPECT_EQ(replies, (std::vector<std::string>{"1", "2", "3", "4"}));
  EXPECT_TRUE(contains(received, "event"));
  EXPECT_TRUE(read(1, "/half") == large);
  EXPECT_EQ(call(1, wire::kTransactionEnd, zstrings({"T"}), tx), "OK");
  EXPECT_EQ(read(2, "/node"), "in-tx");
}

TEST_F(PreservedRingTest, RestartCompletesInterruptedConsumerIndexUpdate) {
  auto& guest = introduce(1);
  ASSERT_EQ(write(1, "/a", "1"), "OK");
  const auto cons = load_word(guest, protocol::kRingReqCons);
  crash();
  // Simulate a crash after the slot was updated but before req_cons was advanced in the page.
  const daemon::test::RawArea raw(area_fd());
  raw.control(slot_index(1)).ring_consuming = 20;
  guest.page().store(protocol::kRingReqCons, cons - 20);
  start();
  EXPECT_EQ(load_word(guest, protocol::kRingReqCons), cons);
  EXPECT_EQ(read(1, "/a"), "1");
}

TEST_F(PreservedRingTest, PartlyWrittenReplyIsNotSentTwice) {
  for (const std::uint32_t written : {0U, 9U, 19U}) {
    const DomId domid = static_cast<DomId>(1 + written);
    auto& guest = introduce(domid);
    guest.write_to_ring(RingGuest::frame(wire::kWrite, zstrings({"/a"}) + "1", 0, 7));
    signal(domid);
    iterate();
    const auto prod = load_word(guest, protocol::kRingRspProd);
    ASSERT_GE(prod, 19U);
    crash();
    // Simulate a crash in the middle of writing the 19-byte reply.
    const daemon::test::RawArea raw(area_fd());
    auto& control = raw.control(slot_index(domid));
    control.out_sent -= 19;
    control.send_start = control.out_sent;
    control.send_length = 19;
    guest.page().store(protocol::kRingRspProd, prod - 19 + written);
    start();
    for (int i = 0; i < 3; ++i) iterate();
    EXPECT_EQ(load_word(guest, protocol::kRingRspProd), prod) << written;
    guest.read_from_ring();
    const auto frame = guest.next_frame();
    ASSERT_TRUE(frame.has_value());
    EXPECT_EQ(frame->header.req_id, 7U);
    EXPECT_EQ(guest.buffered_bytes(), 0U);
    EXPECT_EQ(read(domid, "/a"), "1");
  }
}

TEST_F(PreservedRingTest, A17_InconsistentReplyIndexAtRestartDisablesRing) {
  auto& guest = introduce(1);
  introduce(2);
  guest.write_to_ring(RingGuest::frame(wire::kWrite, zstrings({"/a"}) + "1", 0, 7));
  signal(1);
  iterate();
  crash();
  const daemon::test::RawArea raw(area_fd());
  auto& control = raw.control(slot_index(1));
  control.out_sent -= 19;
  control.send_start = control.out_sent;
  control.send_length = 19;
  guest.page().store(protocol::kRingRspProd, load_word(guest, protocol::kRingRspProd) + 1);
  start();
  EXPECT_EQ(guest.page().error(), 2U);
  EXPECT_TRUE(connection(1)->is_disabled());
  EXPECT_EQ(write(2, "/a", "1"), "OK");
  restart();
  EXPECT_TRUE(connection(1)->is_disabled());
  // Reconnecting re-enables the ring (A18).
  guest.page().set_connection(protocol::kRingReconnect);
  signal(1);
  iterate();
  EXPECT_EQ(guest.page().error(), 0U);
  guest.clear_buffer();
  EXPECT_EQ(read(1, "/a"), "1");
}

TEST_F(PreservedRingTest, A16_InvalidRequestIndexAtRestartDisablesRing) {
  auto& guest = introduce(1);
  introduce(2);
  ASSERT_EQ(write(1, "/a", "1"), "OK");
  crash();
  guest.page().store(protocol::kRingReqProd, load_word(guest, protocol::kRingReqCons) + 1025);
  start();
  iterate();
  EXPECT_EQ(guest.page().error(), 2U);
  EXPECT_EQ(write(2, "/a", "2"), "OK");
}

// hvmloader zeroes the ring page before it hands over to the guest's own drivers.
TEST_F(PreservedRingTest, IdleGuestMayZeroItsPage) {
  auto& guest = introduce(1);
  const auto zero = [&] {
    for (std::size_t offset = 0; offset < protocol::kRingPageSize; offset += 4)
      guest.page().store(offset, 0);
  };
  ASSERT_EQ(write(1, "/a", "1"), "OK");
  zero();
  EXPECT_EQ(write(1, "/a", "2"), "OK");
  restart();
  EXPECT_EQ(read(1, "/a"), "2");
  crash();
  zero();
  start();
  EXPECT_EQ(read(1, "/a"), "2");
  restart();
  EXPECT_EQ(write(1, "/a", "3"), "OK");
  EXPECT_EQ(guest.page().error(), 0U);
}

TEST_F(PreservedRingTest, F8_SessionOfDomainDestroyedDuringRestartIsNotInherited) {
  introduce(1);
  introduce(2);
  ASSERT_EQ(call(1, wire::kWatch, zstrings({"/w", "t"})), "OK");
  ASSERT_EQ(run->sessions->open_count(), 3U);
  crash();
  xen.destroy_domain(1);
  start();
  EXPECT_EQ(connection(1), nullptr);
  EXPECT_EQ(run->sessions->open_count(), 2U);
  // A new domain reuses the domid.
  introduce(1);
  EXPECT_EQ(call(1, wire::kUnwatch, zstrings({"/w", "t"})), "ENOENT");
}

TEST_F(PreservedRingTest, RebindsPortsIfEventDescriptorIsLost) {
  auto& guest = introduce(1);
  ASSERT_EQ(call(1, wire::kWatch, zstrings({"/w", "t"})), "OK");
  guest.write_to_ring(
      RingGuest::frame(wire::kWrite, zstrings({"/half"}) + std::string(2000, 'h'), 0, 7), 900);
  signal(1);
  iterate();
  restart(false);
  std::string remainder =
      RingGuest::frame(wire::kWrite, zstrings({"/half"}) + std::string(2000, 'h'), 0, 7)
          .substr(900);
  for (int i = 0; i < 20; ++i) {
    remainder.erase(0, guest.write_to_ring(remainder));
    signal(1);
    iterate();
    guest.read_from_ring();
  }
  auto frame = guest.next_frame();
  if (frame && frame->header.type == wire::kWatchEvent) frame = guest.next_frame();
  ASSERT_TRUE(frame.has_value());
  EXPECT_EQ(frame->header.req_id, 7U);
  EXPECT_EQ(call(1, wire::kWatch, zstrings({"/w", "t"})), "EEXIST");
}

TEST_F(PreservedRingTest, RestartUnmasksPortLeftMaskedByCrash) {
  introduce(1);
  ASSERT_EQ(write(1, "/a", "1"), "OK");
  signal(1);
  ASSERT_TRUE(xen.next_pending().has_value()) << "the old daemon should receive the event";
  restart();
  EXPECT_EQ(xen.bound_port_count(), 2U);
  EXPECT_EQ(read(1, "/a"), "1");
}

TEST_F(PreservedRingTest, PoisonRequestIsRejectedAndRingDisabled) {
  auto& guest = introduce(1);
  introduce(2);
  ASSERT_EQ(write(1, "/a", "1"), "OK");
  const std::string poison = RingGuest::frame(wire::kWrite, zstrings({"/poison"}) + "x", 0, 66);
  guest.write_to_ring(poison);
  guest.write_to_ring(RingGuest::frame(wire::kRead, zstrings({"/a"}), 0, 67));
  for (int i = 0; i < 2; ++i) {
    injector.crash_in_next_request();
    signal(1);
    iterate_or_restart();
    for (int j = 0; j < 5 && crash_count <= i; ++j) iterate_or_restart();
    EXPECT_EQ(crash_count, i + 1);
  }
  for (int i = 0; i < 5; ++i) iterate();
  guest.read_from_ring();
  const auto reply = guest.next_frame();
  ASSERT_TRUE(reply.has_value());
  EXPECT_EQ(reply->header.req_id, 66U);
  EXPECT_EQ(reply->payload, std::string("EIO\0", 4));
  EXPECT_FALSE(guest.next_frame().has_value());
  EXPECT_EQ(guest.page().error(), 3U);
  EXPECT_TRUE(connection(1)->is_disabled());
  EXPECT_EQ(read(2, "/poison"), "ENOENT");
  EXPECT_EQ(read(2, "/a"), "1");
}

// The slot's control words are valid, so the slot is restored although its output is corrupt.
TEST_F(PreservedRingTest, Bug_CorruptQueuedRepliesCauseNoInvalidAccess) {
  introduce(2);
  ASSERT_EQ(write(2, "/large", std::string(1900, 'l')), "OK");
  for (const DomId domid : {DomId{1}, DomId{3}}) {
    auto& guest = introduce(domid);
    for (std::uint32_t id = 1; id <= 3; ++id) {
      guest.write_to_ring(RingGuest::frame(wire::kRead, zstrings({"/large"}), 0, id));
    }
    signal(domid);
    for (int i = 0; i < 10; ++i) iterate();
    crash();
    const std::uint32_t index = slot_index(domid);
    {
      const daemon::test::RawArea raw(area_fd());
      const auto& set = daemon::session_layout::published(raw.control(index));
      ASSERT_GT(set.out_end - set.out_begin, 3 * 1900U);
      std::memset(raw.at(raw.geometry().output(index) + (set.out_begin - set.out_origin)),
                  domid == 1 ? 0 : 0xFF, set.out_end - set.out_begin);
    }
    start();
    for (int i = 0; i < 20; ++i) {
      guest.read_from_ring();
      signal(domid);
      iterate();
    }
    EXPECT_EQ(read(2, "/large"), std::string(1900, 'l'));
  }
}

TEST_F(PreservedRingTest, RepeatedCrashesLeakNoSlotsOrPorts) {
  introduce(1);
  for (int i = 0; i < 30; ++i) {
    ASSERT_EQ(write(1, "/a", std::to_string(i)), "OK");
    restart();
  }
  EXPECT_EQ(read(1, "/a"), "29");
  EXPECT_EQ(run->sessions->open_count(), 2U);
  EXPECT_EQ(xen.bound_port_count(), 2U);
}

}  // namespace
}  // namespace vxs::test
