// Tests data flow through rings: message sizes, ordering, notifications and fairness.
//
// IDs such as A10 in test names refer to docs/internals/conformance.md.
#include <algorithm>
#include <chrono>

#include "tests/support/eventually.hh"
#include "tests/unit/daemon/transport/ring_fixture.hh"

namespace vxs::test {
namespace {

std::string request(std::uint32_t type, std::string_view payload) {
  return support::RingGuest::frame(type, payload);
}

class RingFlowTest : public RingTest {
 protected:
  using RingTest::RingTest;
  // Runs the loop without signalling until the guest receives a message, and returns the messages.
  // The simulated clock advances by at most `max_us`, which is too short for the periodic scan
  // (A27).
  Texts take_unsignalled(Guest& guest, std::int64_t max_us = 500'000) {
    const std::int64_t end_us = clock.now_us + max_us;
    support::eventually([&] {
      clock.now_us = std::min(clock.now_us + 1000, end_us);
      run_until_idle();
      drain(guest);
      return !guest.received.empty();
    });
    return std::exchange(guest.received, {});
  }
  // Fills the guest's request ring with copies of `message`.
  void fill(Guest& guest, const std::string& message) {
    auto writer = protocol::RingWriter::load(page(guest), protocol::RingDirection::kRequests);
    while (writer && writer->free_space() >= message.size()) {
      writer->write(message);
      writer->publish();
    }
    signal(guest);
  }
};

TEST_F(RingFlowTest, A10_Transfers4096ByteMessageOneByteAtATime) {
  Guest& guest = introduce(1);
  const std::string value(4096 - 3, 'v');
  const std::string message = request(wire::kWrite, zstrings({"/a"}) + value);
  ASSERT_EQ(message.size(), 4112U);
  send(guest, message, 1);
  run_until_idle();
  EXPECT_EQ(take_messages(guest), Texts{"OK"});
  // Read the value back, also one byte at a time.
  guest.ring->write_to_ring(request(wire::kRead, zstrings({"/a"})));
  signal(guest);
  for (int i = 0; i < 10'000 && guest.ring->buffered_bytes() < 4093 + 16; ++i) {
    iterate();
    guest.ring->read_from_ring(1);
    signal(guest);
  }
  EXPECT_EQ(guest.ring->next_frame()->payload, value);
}

TEST_F(RingFlowTest, A10_MessagesOfAnySizeArriveIntactAndInOrder) {
  Guest& guest = introduce(1);
  for (const std::size_t size :
       {0U, 1U, 990U, 1004U, 1005U, 1006U, 1007U, 1008U, 1009U, 1010U, 2048U, 4093U}) {
    for (const std::size_t chunk_size : {1U, 15U, 16U, 17U, 1024U}) {
      std::string value(size, '\0');
      for (std::size_t i = 0; i < size; ++i) value[i] = static_cast<char>('a' + i % 23);
      (void)take_messages(guest);
      send(guest, request(wire::kWrite, zstrings({"/a"}) + value), chunk_size);
      run_until_idle();
      ASSERT_EQ(take_messages(guest), Texts{"OK"}) << size << " " << chunk_size;
      ASSERT_EQ(read(guest, "/a"), value) << size << " " << chunk_size;
    }
  }
}

TEST_F(RingFlowTest, ServesAndUnmasksRingsAfterEventQueueOverflow) {
  const std::array guests{&introduce(1), &introduce(2)};
  run_until_idle();
  for (const bool overflows : {true, false}) {
    for (Guest* guest : guests) {
      guest->ring->write_to_ring(request(wire::kWrite, zstrings({"/a"})));
      signal(*guest);
    }
    xen.overflows = overflows;
    run_until_idle();
    for (Guest* guest : guests) EXPECT_EQ(take_messages(*guest).size(), 1U) << overflows;
  }
}

TEST_F(RingFlowTest, A15_IndicesWrapAround32BitsWithinMessage) {
  Guest& guest = create(1);
  for (const auto offset : {protocol::kRingReqCons, protocol::kRingReqProd, protocol::kRingRspCons,
                            protocol::kRingRspProd}) {
    page(guest).store(offset, 0xfffffffa);
  }
  introduce(1, StartMode::kResumed);
  const std::string value(3000, 'v');
  EXPECT_EQ(write(guest, "/a", value), "OK");
  EXPECT_EQ(read(guest, "/a"), value);
  EXPECT_LT(page(guest).load(protocol::kRingReqProd), 10'000U);
  EXPECT_LT(page(guest).load(protocol::kRingRspProd), 10'000U);
}

TEST_F(RingFlowTest, A16_SignalsGuestOnlyAfterConsumingOrWriting) {
  Guest& guest = introduce(1);
  const auto signals = [this] { return xen.at(1).notification_count; };
  auto before = signals();
  guest.ring->write_to_ring(request(wire::kRead, zstrings({"/"})));
  signal(guest);
  iterate();
  EXPECT_EQ(signals(), before + 1) << "one signal should cover the read and the write";
  before = signals();
  guest.ring->write_to_ring(
      request(wire::kWrite, std::string(3000, 'x')));  // only part of the request fits
  signal(guest);
  iterate();
  EXPECT_EQ(signals(), before + 1) << "the guest is waiting for space in the ring";
  before = signals();
  run_until_idle();
  EXPECT_EQ(signals(), before);
}

TEST_F(RingFlowTest, A11_RepliesAreInRequestOrder) {
  Guest& guest = introduce(1);
  std::string requests;
  for (int i = 0; i < 40; ++i)
    requests += request(wire::kGetDomainPath, zstrings({std::to_string(i)}));
  send(guest, requests);
  for (int i = 0; i < 20; ++i) {
    run_until_idle();
    drain(guest);
  }
  Texts expected;
  for (int i = 0; i < 40; ++i) expected.push_back("/local/domain/" + std::to_string(i));
  EXPECT_EQ(take_messages(guest), expected);
}

TEST_F(RingFlowTest, A10_GuestThatNeverReadsIsThrottledAt256KiBWithoutBlockingOthers) {
  Guest& stuck = introduce(1);
  Guest& other = introduce(2);
  ASSERT_EQ(write(other, "/big", std::string(4000, 'b')), "OK");
  const std::string request_bytes = request(wire::kRead, zstrings({"/big"}));
  std::size_t accepted = 0;
  for (int i = 0; i < 1000; ++i) {
    accepted += stuck.ring->write_to_ring(request_bytes);
    signal(stuck);
    iterate();
  }
  const std::size_t unsent = stuck.connection->outbox.unsent_bytes();
  EXPECT_GE(unsent, 256U * 1024);
  EXPECT_LE(unsent, 256U * 1024 + 4112);
  EXPECT_FALSE(rings.has_backlog()) << "the daemon must not busy-loop";
  EXPECT_EQ(read(other, "/").size(), 0U);
  // When the guest finally reads its ring, it receives every reply.
  std::size_t reply_count = 0;
  for (int i = 0; i < 10'000; ++i) {
    iterate();
    reply_count += take_messages(stuck).size();
  }
  EXPECT_EQ(reply_count, accepted / request_bytes.size());
}

TEST_F(RingFlowTest, ReplyThatFitsRingIsWrittenAtomically) {
  Guest& guest = introduce(1);
  ASSERT_EQ(write(guest, "/a", std::string(700, 'a')), "OK");
  guest.ring->write_to_ring(request(wire::kRead, zstrings({"/a"})) +
                            request(wire::kRead, zstrings({"/a"})));
  signal(guest);
  run_until_idle();
  EXPECT_EQ(page(guest).load(protocol::kRingRspProd) - page(guest).load(protocol::kRingRspCons),
            716U);
  guest.ring->read_from_ring(100);
  signal(guest);
  run_until_idle();
  EXPECT_EQ(page(guest).load(protocol::kRingRspProd) - page(guest).load(protocol::kRingRspCons),
            616U);
  guest.ring->read_from_ring(400);
  signal(guest);
  run_until_idle();
  EXPECT_EQ(take_messages(guest), (Texts{std::string(700, 'a'), std::string(700, 'a')}));
}

TEST_F(RingFlowTest, G5_ThrottledRingIsWrittenButNotRead) {
  Guest& guest = introduce(1);
  Guest& other = introduce(2);
  ASSERT_EQ(call(guest, wire::kWatch, zstrings({"/w", "t"})), "OK");
  run_until_idle();
  (void)take_messages(guest);
  rings.set_throttled(1, true);
  guest.ring->write_to_ring(request(wire::kRead, zstrings({"/w"})));
  signal(guest);
  ASSERT_EQ(write(other, "/w", "1"), "OK");
  run_until_idle();
  EXPECT_EQ(take_messages(guest), Texts{"event /w t"});
  EXPECT_FALSE(rings.has_backlog());
  rings.set_throttled(1, false);
  run_until_idle();
  EXPECT_EQ(take_messages(guest), Texts{"1"});
}

TEST_F(RingFlowTest, A20_ThrottledGuestCanReconnect) {
  Guest& guest = introduce(1);
  rings.set_throttled(1, true);
  page(guest).set_connection(1);
  signal(guest);
  run_until_idle();
  EXPECT_EQ(page(guest).connection(), 0U);
  EXPECT_EQ(read(guest, "/"), "no reply") << "the ring should still be throttled";
}

TEST_F(RingFlowTest, A27_RequestArrivingDuringAnotherNeedsNoEvent) {
  Guest& guest = introduce(1);
  const std::string request_bytes = request(wire::kTransactionStart, zstrings({""}));
  // The second request arrives while the first is executing and the port is still masked. The
  // daemon receives no event for it.
  observer.interrupt([&] { guest.ring->write_to_ring(request_bytes); });
  guest.ring->write_to_ring(request_bytes);
  signal(guest);
  run_until_idle();
  EXPECT_EQ(take_messages(guest).size(), 2U);
}

TEST_F(RingFlowTest, A27_PeriodicScanFindsRequestsWithLostEvents) {
  for (DomId domid = 1; domid <= 40; ++domid) introduce(domid);
  run_until_idle();
  for (auto& [domid, guest] : guests)
    guest.ring->write_to_ring(request(wire::kRead, zstrings({"/"})));
  run_until_idle();
  EXPECT_EQ(server.counters().requests, 0U);
  rings.scan(2);
  run_until_idle();
  EXPECT_EQ(server.counters().requests, 2U) << "each scan should check only two rings";
  for (int tick = 1; tick < 20; ++tick) {
    rings.scan(2);
    run_until_idle();
  }
  EXPECT_EQ(server.counters().requests, 40U) << "20 scans should cover every ring";
}

TEST_F(RingFlowTest, A27_UnmasksPortAfterEachTurn) {
  Guest& guest = introduce(1);
  for (int i = 0; i < 3; ++i) {
    guest.ring->write_to_ring(request(wire::kRead, zstrings({"/"})));
    signal(guest);
    run_until_idle();
    EXPECT_EQ(take_messages(guest).size(), 1U) << i;
    EXPECT_FALSE(xen.masked(xen.at(1).channels.at(guest.port)));
  }
}

TEST_F(RingFlowTest, StopReadingStillWritesPendingOutput) {
  Guest& guest = introduce(1);
  Guest& other = introduce(2);
  ASSERT_EQ(call(guest, wire::kWatch, zstrings({"/w", "t"})), "OK");
  run_until_idle();
  (void)take_messages(guest);
  other.ring->write_to_ring(request(wire::kWrite, zstrings({"/w"})));
  signal(other);
  loop.run_once(true);
  rings.serve_backlog();
  rings.stop_reading();
  guest.ring->write_to_ring(request(wire::kRead, zstrings({"/"})));
  signal(guest);
  run_until_idle();
  EXPECT_EQ(take_messages(guest), Texts{"event /w t"});
  EXPECT_FALSE(rings.has_backlog());
}

// Regression test: a clean shutdown lost large requests that had been partly consumed from the
// ring, and replies that did not fit in the ring.
TEST_F(RingFlowTest, Bug_StopReadingCompletesPartlyConsumedRequest) {
  Guest& guest = introduce(1);
  ASSERT_EQ(write(guest, "/a", std::string(600, 'a')), "OK");
  run_until_idle();
  const std::string bytes = request(wire::kWrite, zstrings({"/long"}) + std::string(3000, 'x'));
  const std::size_t written = guest.ring->write_to_ring(bytes);
  signal(guest);
  run_until_idle();
  ASSERT_EQ(page(guest).load(protocol::kRingReqCons), page(guest).load(protocol::kRingReqProd));
  rings.stop_reading();
  EXPECT_TRUE(rings.has_pending_io());
  send(guest, std::string_view(bytes).substr(written));
  run_until_idle();
  EXPECT_EQ(take_messages(guest), Texts{"OK"});
  EXPECT_FALSE(rings.has_pending_io());
  EXPECT_EQ(head.tree().find("/long")->value().size(), 3000U);
  guest.ring->write_to_ring(request(wire::kRead, zstrings({"/a"})));
  signal(guest);
  run_until_idle();
  EXPECT_EQ(take_messages(guest), Texts{}) << "a new request must stay in the ring";
}

TEST_F(RingFlowTest, UnwrittenRepliesCountAsUnfinished) {
  Guest& guest = introduce(1);
  ASSERT_EQ(write(guest, "/a", std::string(600, 'a')), "OK");
  run_until_idle();
  for (int i = 0; i < 2; ++i) guest.ring->write_to_ring(request(wire::kRead, zstrings({"/a"})));
  signal(guest);
  run_until_idle();
  rings.stop_reading();
  EXPECT_TRUE(rings.has_pending_io()) << "the second reply should not fit in the ring";
  drain(guest);
  run_until_idle();
  EXPECT_FALSE(rings.has_pending_io());
  EXPECT_EQ(take_messages(guest).size(), 2U);
  (void)introduce(2);
  server.disable_ring(*guest.connection);
  EXPECT_FALSE(rings.has_pending_io());
}

// Measures how many loop iterations a quiet guest waits for a reply while other guests keep their
// rings full.
TEST_F(RingFlowTest, A11_QuietGuestHasBoundedLatencyUnderFlood) {
  constexpr DomId kFlooders = 32;
  Guest& quiet = introduce(100);
  for (DomId domid = 1; domid <= kFlooders; ++domid) introduce(domid);
  const std::string request_bytes = request(wire::kRead, zstrings({"/"}));
  std::vector<int> waits;
  for (int round = 0; round < 200; ++round) {
    quiet.ring->write_to_ring(request_bytes);
    signal(quiet);
    int waited = 0;
    while (waited < 100) {
      for (auto& [domid, guest] : guests) {
        if (domid == 100) continue;
        fill(guest, request_bytes);
        drain(guest);
        guest.received.clear();
      }
      iterate();
      ++waited;
      drain(quiet);
      if (!quiet.received.empty()) break;
    }
    quiet.received.clear();
    waits.push_back(waited);
  }
  std::sort(waits.begin(), waits.end());
  // With 32 flooders and 8 turns per iteration, serving every flooder takes 4 iterations. The quiet
  // guest's turn takes one more.
  EXPECT_LE(waits[198], 6) << "p99";
  // An iteration executes no more than one request for each of its 8 turns.
  const auto before = server.counters().requests;
  iterate();
  EXPECT_LE(server.counters().requests - before, 8U);
}

TEST_F(RingFlowTest, A27_HandlesSignalStormInBoundedBatches) {
  for (DomId domid = 1; domid <= 200; ++domid) introduce(domid);
  run_until_idle();
  for (const auto& [domid, guest] : guests) signal(guest);
  std::size_t still_pending = 0;
  loop.run_once(true);
  while (xen.next_pending()) ++still_pending;
  EXPECT_EQ(still_pending, 200U - 64U);
}

TEST_F(RingFlowTest, UnmasksPortsOfOneIterationTogether) {
  for (DomId domid = 1; domid <= 8; ++domid) introduce(domid);
  run_until_idle();
  for (const auto& [domid, guest] : guests) signal(guest);
  const auto before = xen.unmask_count;
  iterate();
  EXPECT_EQ(xen.unmask_count - before, 1U);
  for (const auto& [domid, guest] : guests)
    EXPECT_FALSE(xen.masked(xen.at(domid).channels.at(guest.port)));
}

class HeldReplyRingTest : public RingFlowTest {
 protected:
  HeldReplyRingTest() : RingFlowTest(FakeJournal::Mode::kDeferred) {}
};

TEST_F(HeldReplyRingTest, ReplyAndNextRequestWaitUntilRecordIsDurable) {
  Guest& guest = introduce(1);
  guest.ring->write_to_ring(request(wire::kWrite, zstrings({"/a"})) +
                            request(wire::kRead, zstrings({"/none"})));
  signal(guest);
  run_until_idle();
  EXPECT_EQ(take_messages(guest), Texts{});
  EXPECT_EQ(server.counters().requests, 1U);
  journal.mark_durable(journal.last_seq());
  server.end_iteration();
  run_until_idle();
  EXPECT_EQ(take_messages(guest), (Texts{"OK", "ENOENT"}));
}

TEST_F(HeldReplyRingTest, A20_ReconnectDiscardsHeldReply) {
  Guest& guest = introduce(1);
  guest.ring->write_to_ring(request(wire::kWrite, zstrings({"/a"})));
  signal(guest);
  run_until_idle();
  page(guest).set_connection(1);
  signal(guest);
  run_until_idle();
  ASSERT_EQ(page(guest).connection(), 0U);
  journal.mark_durable(journal.last_seq());
  server.end_iteration();
  run_until_idle();
  EXPECT_EQ(take_messages(guest), Texts{});
  EXPECT_EQ(read(guest, "/a"), "");
}

// Linux writes the header and the payload separately, and signals only when it writes to an empty
// ring. If the daemon leaves the header in the ring, it gets no signal for the payload.
TEST_F(RingFlowTest, A15_FindsRestOfRequestWithoutSignal) {
  Guest& guest = introduce(1);
  const std::string message = request(wire::kWrite, zstrings({"/a"}) + "value");
  guest.ring->write_to_ring(message.substr(0, protocol::kHeaderSize));
  signal(guest);
  run_until_idle();
  guest.ring->write_to_ring(message.substr(protocol::kHeaderSize));
  EXPECT_EQ(take_unsignalled(guest), Texts{"OK"});
}

// Linux signals after reading only if the ring was full. The daemon writes whole frames, so it can
// be waiting for space in a ring that is not full.
TEST_F(RingFlowTest, A15_FindsSpaceForReplyWithoutSignal) {
  Guest& guest = introduce(1);
  const std::string value(600, 'v');
  ASSERT_EQ(write(guest, "/a", value), "OK");
  run_until_idle();
  for (int i = 0; i < 2; ++i) guest.ring->write_to_ring(request(wire::kRead, zstrings({"/a"})));
  signal(guest);
  run_until_idle();
  ASSERT_TRUE(guest.ring->read_from_ring());
  ASSERT_EQ(guest.ring->next_frame()->payload, value);
  ASSERT_FALSE(guest.ring->next_frame().has_value())
      << "the second reply should not fit in the ring";
  EXPECT_EQ(take_unsignalled(guest), Texts{value});
}

// Regression test: whenever one ring was polled without a signal, all rings were. A fast guest
// therefore set the polling rate for every stalled guest.
TEST_F(RingFlowTest, Bug_PollingFastGuestDoesNotPollStalledGuests) {
  const auto advance = [this](std::int64_t microseconds) {
    clock.now_us += microseconds;
    loop.run_once(false);  // blocks until the poll timer fires
    for (int i = 0; i < 3; ++i) run_until_idle();
  };
  const std::string message = request(wire::kWrite, zstrings({"/a"}) + "value");
  const std::string_view first_part = std::string_view(message).substr(0, protocol::kHeaderSize);
  const std::string_view remainder = std::string_view(message).substr(protocol::kHeaderSize);
  Guest& stalled = introduce(1);
  stalled.ring->write_to_ring(first_part);
  signal(stalled);
  run_until_idle();
  for (int polls = 0; polls < 8; ++polls) advance(250 << polls);
  stalled.ring->write_to_ring(remainder);  // the next poll is due 64 ms after the previous one
  Guest& fast = introduce(2);
  fast.ring->write_to_ring(first_part);
  signal(fast);
  run_until_idle();
  fast.ring->write_to_ring(remainder);
  clock.now_us += 300;
  // The simulated clock that schedules the polls is stopped here, so a slow machine cannot affect
  // the result.
  EXPECT_EQ(take_unsignalled(fast, 0), Texts{"OK"});
  drain(stalled);
  EXPECT_EQ(stalled.received, Texts{});
  clock.now_us += 64'000;
  EXPECT_EQ(take_unsignalled(stalled, 0), Texts{"OK"});
}

TEST_F(RingFlowTest, FastReaderGetsOnlyAFewWritesPerTurn) {
  Guest& writer = introduce(0);
  Guest& reader = introduce(1);
  constexpr std::size_t kWatches = 30;
  for (std::size_t i = 0; i < kWatches; ++i) {
    const std::string token = std::to_string(i) + std::string(900, 't');
    ASSERT_EQ(call(reader, wire::kWatch, zstrings({"/a", token})), "OK");
    run_until_idle();
    (void)take_messages(reader);
  }
  run_until_idle();
  observer.after_each_write([&] { reader.ring->read_from_ring(); });
  send(writer, request(wire::kWrite, zstrings({"/a"})));
  EXPECT_LT(reader.ring->buffered_bytes(), 5 * protocol::kRingSize);
  run_until_idle();
  EXPECT_EQ(take_messages(reader).size(), kWatches) << "the rest is sent without a notification";
}

TEST_F(RingFlowTest, SlowRequestEndsTheIterationAndMovesItsRingBehindOthers) {
  Guest& slow = introduce(1);
  Guest& fast = introduce(2);
  run_until_idle();
  const std::string begin = request(wire::kTransactionStart, zstrings({""}));
  slow.ring->write_to_ring(begin + begin);
  fast.ring->write_to_ring(begin);
  signal(slow);
  signal(fast);
  observer.interrupt([&] { clock.now_us += 1000; });
  iterate();
  EXPECT_EQ(take_messages(slow).size(), 1U);
  EXPECT_EQ(take_messages(fast).size(), 0U);
  iterate();
  EXPECT_EQ(take_messages(slow).size(), 0U);
  EXPECT_EQ(take_messages(fast).size(), 1U);
  run_until_idle();
  EXPECT_EQ(take_messages(slow).size(), 1U);
}

TEST_F(RingFlowTest, LargeCommitWaitsForOneIterationAndNeedsNoNotification) {
  domains.apply(store::DomainDiscovered{.domid = 1});
  Guest& guest = introduce(1);
  const auto id =
      static_cast<std::uint32_t>(std::stoul(call(guest, wire::kTransactionStart, zstrings({""}))));
  for (int i = 0; i < 20; ++i) {
    ASSERT_EQ(call(guest, wire::kWrite, zstrings({"/a"}) + std::string(1900, 'v'), id), "OK");
  }
  send(guest, support::RingGuest::frame(wire::kTransactionEnd, zstrings({"T"}), id));
  EXPECT_EQ(take_messages(guest), Texts{});
  iterate();
  EXPECT_EQ(take_messages(guest), Texts{"OK"});
}

TEST_F(RingFlowTest, PartlyWrittenReplyIsPendingUntilTheGuestReadsIt) {
  Guest& guest = introduce(1);
  ASSERT_EQ(write(guest, "/a", std::string(1500, 'v')), "OK");
  guest.ring->write_to_ring(request(wire::kRead, zstrings({"/a"})));
  signal(guest);
  run_until_idle();
  EXPECT_TRUE(rings.has_pending_io());
  drain(guest);
  run_until_idle();
  EXPECT_FALSE(rings.has_pending_io());
}

TEST_F(RingFlowTest, RestOfLargeReplyIsNotParsedAsAMessage) {
  Guest& guest = introduce(1);
  const std::string value = std::string(protocol::kRingSize - protocol::kHeaderSize, 'v') +
                            request(wire::kRead, std::string(900, 'v'));
  ASSERT_EQ(write(guest, "/a", value), "OK");
  guest.ring->write_to_ring(request(wire::kRead, zstrings({"/a"})));
  for (int i = 0; i < 2; ++i) {
    signal(guest);
    run_until_idle();
    guest.ring->read_from_ring(i == 0 ? 100 : protocol::kRingSize);
  }
  EXPECT_EQ(guest.ring->buffered_bytes(), protocol::kRingSize + 100);
}

TEST_F(RingFlowTest, A15_PollingBacksOffToASecondAndRestartsAfterProgress) {
  Guest& guest = introduce(1);
  const std::string message = request(wire::kWrite, zstrings({"/a"}));
  // Returns the smallest power of two times 250 us after which the ring is polled.
  const auto next_poll_us = [&] {
    const std::int64_t start_us = clock.now_us;
    for (std::int64_t delay_us = 250; delay_us < 10'000'000; delay_us *= 2) {
      clock.now_us = start_us + delay_us;
      rings.poll_due_rings();
      if (!rings.has_backlog()) continue;
      run_until_idle();
      return delay_us;
    }
    return std::int64_t{-1};
  };
  for (int round = 0; round < 2; ++round) {
    guest.ring->write_to_ring(message.substr(0, 1));
    signal(guest);
    run_until_idle();
    for (int poll = 0; poll < 16; ++poll) ASSERT_EQ(next_poll_us(), 250 << std::min(poll, 12));
    guest.ring->write_to_ring(message.substr(1));
    signal(guest);
    run_until_idle();
    EXPECT_EQ(next_poll_us(), -1) << "an idle ring is not polled";
  }
  guest.ring->write_to_ring(message.substr(0, 1));
  rings.set_throttled(1, true);
  signal(guest);
  run_until_idle();
  EXPECT_EQ(next_poll_us(), -1) << "neither is a throttled one";
  rings.set_throttled(1, false);
  run_until_idle();
  release(guest);
  iterate();
  EXPECT_EQ(next_poll_us(), -1) << "nor a detached one";
}

TEST_F(RingFlowTest, A11_IdleRingSavesUpNoPriorityAndBusyRingsTakeTurns) {
  Guest& early = introduce(1);
  Guest& late = introduce(2);
  const std::string begin = request(wire::kTransactionStart, zstrings({""}));
  // Each turn takes a whole time slice, so an iteration executes one request.
  const auto serve_one = [&] {
    observer.interrupt([&] { clock.now_us += 1000; });
    iterate();
  };
  fill(early, begin);
  for (int i = 0; i < 20; ++i) serve_one();
  ASSERT_EQ(take_messages(early).size(), 20U);
  fill(late, begin);
  for (int i = 0; i < 20; ++i) serve_one();
  EXPECT_NEAR(static_cast<double>(take_messages(early).size()), 10, 1);
  EXPECT_NEAR(static_cast<double>(take_messages(late).size()), 10, 1);
}

TEST_F(RingFlowTest, A11_TurnIsLimitedAndShrinksWithTheNumberOfBusyRings) {
  for (DomId busy = 1; busy <= 4; ++busy) {
    introduce(busy);
    run_until_idle();
    for (auto& [domid, guest] : guests) fill(guest, request(wire::kMkdir, zstrings({"/"})));
    const auto before = server.counters().requests;
    iterate();
    EXPECT_GE(server.counters().requests - before, 2U * busy);
    EXPECT_LE(server.counters().requests - before, 16U);
  }
}

}  // namespace
}  // namespace vxs::test
