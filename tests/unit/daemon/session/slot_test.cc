// Tests for SessionSlot: receiving, sending, and recovery after a crash between a system call and
// the store that records its result.
//
// IDs such as A12 in test names refer to docs/internals/conformance.md.
#include <gtest/gtest.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>

#include "tests/support/daemon/session_area.hh"

namespace vxs::daemon::test {
namespace {

class SessionSlotTest : public testing::Test {
 protected:
  void restart() {
    area_ = test::restart(std::move(area_));
    slot_ = find_slot(*area_, 1);
    ASSERT_NE(slot_, nullptr);
    ASSERT_TRUE(slot_->attach(pair_.local.get()).has_value());
  }
  std::string unhandled() { return std::string(slot_->input(slot_->progress().in_begin)); }
  void publish(std::uint64_t in_begin, std::uint64_t handled) {
    auto progress = slot_->progress();
    progress.in_begin = in_begin;
    progress.handled = handled;
    progress.out_end = slot_->output().end();
    progress.log_end = slot_->log().end();
    slot_->publish(progress);
  }
  void send_published(std::string_view bytes) {
    ASSERT_TRUE(slot_->output().append(bytes));
    publish(slot_->progress().in_begin, slot_->progress().handled);
  }

  std::unique_ptr<SessionArea> area_ = make_area();
  SessionSlot* slot_ = &test::open_slot(*area_, 1);
  SocketPair pair_ = make_socket_pair();
};

TEST_F(SessionSlotTest, IdentitySurvivesRestart) {
  slot_->set_next_tx(77);
  slot_->set_features(14);
  slot_->set_command("a-command-of-twenty-one");
  restart();
  EXPECT_EQ(slot_->connection(), 1U);
  EXPECT_EQ(slot_->descriptor(), 101U);
  EXPECT_EQ(slot_->kind(), SessionKind::kSocket);
  EXPECT_EQ(slot_->next_tx(), 77U);
  EXPECT_EQ(slot_->peer().domid, 7);
  EXPECT_EQ(slot_->peer().features, 14U);
  EXPECT_EQ(slot_->peer().command, "a-command-of-tw");
}

TEST_F(SessionSlotTest, EveryFieldOfThePeerIsStoredAndCanBeReplacedByAShorterOne) {
  const std::string host(64, 'h');
  const auto fields = [](const SessionPeer& peer) {
    return std::tuple(peer.domid, peer.pid, peer.uid, peer.features, peer.command, peer.host);
  };
  const SessionPeer peer{0xFFFF, 2, 3, 4, "fifteen-letters", host};
  ASSERT_TRUE(area_->open_slot({.connection = 2, .peer = peer, .ring_reset_seq = 5}));
  restart();
  SessionSlot& slot = *find_slot(*area_, 2);
  EXPECT_EQ(fields(slot.peer()), fields(peer));
  EXPECT_EQ(slot.ring_reset_seq(), 5U);
  slot.set_pid(6);
  slot.set_command("xl");
  slot.set_forwarded("host", 7);
  EXPECT_EQ(fields(slot.peer()), fields({0xFFFF, 6, 7, 4, "xl", "host"}));
}

TEST_F(SessionSlotTest, ReportsTheSenderAndClosesPassedDescriptors) {
  std::int32_t sender = 0;
  for (const std::size_t count : {1U, 3U}) {
    SocketPair passed = make_socket_pair();
    const std::vector<int> fds(count, passed.local.get());
    alignas(cmsghdr) char control[CMSG_SPACE(3 * sizeof(int))]{};
    char byte = 'x';
    iovec data{&byte, 1};
    msghdr message{};
    message.msg_iov = &data;
    message.msg_iovlen = 1;
    message.msg_control = control;
    message.msg_controllen = CMSG_SPACE(count * sizeof(int));
    cmsghdr* const part = CMSG_FIRSTHDR(&message);
    part->cmsg_level = SOL_SOCKET;
    part->cmsg_type = SCM_RIGHTS;
    part->cmsg_len = CMSG_LEN(count * sizeof(int));
    std::memcpy(CMSG_DATA(part), fds.data(), count * sizeof(int));
    ASSERT_EQ(::sendmsg(pair_.peer.get(), &message, 0), 1);
    passed.local.reset();
    EXPECT_EQ(slot_->receive(pair_.local.get(), &sender), 1U);
    EXPECT_EQ(::recv(passed.peer.get(), &byte, 1, 0), 0) << "a descriptor has leaked";
  }
  EXPECT_EQ(sender, 0);
  const int on = 1;
  ASSERT_EQ(::setsockopt(pair_.local.get(), SOL_SOCKET, SO_PASSCRED, &on, sizeof on), 0);
  EXPECT_EQ(slot_->receive(pair_.local.get(), &sender).error(), EAGAIN);
  write_all(pair_.peer.get(), "y");
  EXPECT_EQ(slot_->receive(pair_.local.get(), &sender), 1U);
  EXPECT_EQ(sender, ::getpid());
  EXPECT_EQ(unhandled(), "xxy");
}

TEST_F(SessionSlotTest, RecoversAnUnrecordedReceiveThatFillsTheAvailableSpace) {
  const RawArea raw(area_->fd());
  const std::string bytes = pattern(1, 20'000);
  write_all(pair_.peer.get(), bytes);
  EXPECT_FALSE(SessionSlot::has_received(pair_.local.get()));
  // The inline buffer, a whole receive, and the rest of the region.
  while (const auto count = slot_->receive(pair_.local.get())) {
    const std::uint64_t end = slot_->in_end();
    raw.control(slot_->index()).in_end -= *count;
    restart();
    ASSERT_TRUE(unhandled() == bytes.substr(0, end)) << end;
  }
  EXPECT_EQ(slot_->in_end(), session_layout::kInputSize);
  EXPECT_TRUE(SessionSlot::has_received(pair_.local.get()));
  EXPECT_FALSE(SessionSlot::has_received(area_->fd()));
}

TEST_F(SessionSlotTest, KeepsInputUntilPublishedAsHandled) {
  write_all(pair_.peer.get(), "one,two,");
  EXPECT_EQ(slot_->receive(pair_.local.get()), 8U);
  restart();
  EXPECT_EQ(unhandled(), "one,two,");
  publish(4, 1);
  restart();
  EXPECT_EQ(unhandled(), "two,");
  EXPECT_EQ(slot_->progress().handled, 1U);
}

TEST_F(SessionSlotTest, SmallRequestsAllocateNoMemory) {
  const auto allocated_blocks = [&] {
    struct stat file {};
    EXPECT_EQ(::fstat(area_->fd(), &file), 0);
    return file.st_blocks;
  };
  const auto before = allocated_blocks();
  for (std::uint64_t request = 1; request <= 10; ++request) {
    write_all(pair_.peer.get(), pattern(request, 200));
    ASSERT_EQ(slot_->receive(pair_.local.get()), 200U);
    EXPECT_EQ(unhandled(), pattern(request, 200));
    publish(slot_->in_end(), request);
  }
  EXPECT_EQ(allocated_blocks(), before);
}

TEST_F(SessionSlotTest, ReceiveWithoutDataReturnsEagain) {
  EXPECT_EQ(slot_->receive(pair_.local.get()).error(), EAGAIN);
  restart();
  EXPECT_EQ(unhandled(), "");
}

TEST_F(SessionSlotTest, ReceiveKeepsReturningZeroAtEof) {
  write_all(pair_.peer.get(), "last");
  pair_.peer.reset();
  EXPECT_EQ(slot_->receive(pair_.local.get()), 4U);
  EXPECT_EQ(slot_->receive(pair_.local.get()), 0U);
  restart();
  EXPECT_EQ(unhandled(), "last");
  EXPECT_EQ(slot_->receive(pair_.local.get()), 0U);
}

TEST_F(SessionSlotTest, A12_DeliversPendingInputBeforeConnectionReset) {
  write_all(pair_.local.get(), "an unread reply text");
  write_all(pair_.peer.get(), "request");
  pair_.peer.reset();
  EXPECT_EQ(slot_->receive(pair_.local.get()), 7U);
  EXPECT_EQ(unhandled(), "request");
  EXPECT_EQ(slot_->receive(pair_.local.get()).error(), ECONNRESET);
  EXPECT_EQ(slot_->receive(pair_.local.get()), 0U);
}

TEST_F(SessionSlotTest, RejectsNonSocketDescriptor) {
  EXPECT_EQ(slot_->receive(area_->fd()).error(), ENOTSOCK);
  send_published("x");
  EXPECT_EQ(slot_->send(area_->fd()).error(), ENOTSOCK);
}

TEST_F(SessionSlotTest, RecoversUnrecordedReceive) {
  const RawArea raw(area_->fd());
  write_all(pair_.peer.get(), "first,");
  ASSERT_EQ(slot_->receive(pair_.local.get()), 6U);
  write_all(pair_.peer.get(), "second,");
  ASSERT_EQ(slot_->receive(pair_.local.get()), 7U);
  raw.control(slot_->index()).in_end -= 7;  // simulate a crash before the last store
  restart();
  EXPECT_EQ(unhandled(), "first,second,");
  restart();
  EXPECT_EQ(unhandled(), "first,second,") << "the bytes must be counted only once";
  EXPECT_EQ(slot_->receive(pair_.local.get()).error(), EAGAIN);
  restart();
  EXPECT_EQ(unhandled(), "first,second,");
}

TEST_F(SessionSlotTest, CountsInputBeyondTwoGigabytes) {
  const RawArea raw(area_->fd());
  write_all(pair_.peer.get(), "first,");
  ASSERT_EQ(slot_->receive(pair_.local.get()), 6U);
  // Simulate a gigabyte of input, so that the next receive resets the peek offset.
  const int peek_offset = 0x40000000 + 3;
  ASSERT_EQ(
      ::setsockopt(pair_.local.get(), SOL_SOCKET, SO_PEEK_OFF, &peek_offset, sizeof peek_offset),
      0);
  auto& control = raw.control(slot_->index());
  const std::uint64_t old_counter = control.peek_base =
      control.in_end + static_cast<unsigned>(peek_offset);
  restart();
  EXPECT_EQ(unhandled(), "first,");
  write_all(pair_.peer.get(), "second,");
  ASSERT_EQ(slot_->receive(pair_.local.get()), 7U);
  EXPECT_NE(control.peek_base, old_counter);
  restart();
  EXPECT_EQ(unhandled(), "first,second,");
  control.peek_base = old_counter;  // simulate a crash before the reset was recorded
  restart();
  EXPECT_EQ(unhandled(), "first,second,");
  EXPECT_NE(control.peek_base, old_counter);
  write_all(pair_.peer.get(), "third,");
  ASSERT_EQ(slot_->receive(pair_.local.get()), 6U);
  control.in_end -= 6;
  restart();
  EXPECT_EQ(unhandled(), "first,second,third,");
}

TEST_F(SessionSlotTest, RejectsInconsistentPeekOffset) {
  write_all(pair_.peer.get(), "first,");
  ASSERT_EQ(slot_->receive(pair_.local.get()), 6U);
  area_ = test::restart(std::move(area_));
  slot_ = find_slot(*area_, 1);
  EXPECT_EQ(slot_->attach(area_->fd()).error(), ENOTSOCK);
  const int disabled_offset = -1;
  ASSERT_EQ(::setsockopt(pair_.local.get(), SOL_SOCKET, SO_PEEK_OFF, &disabled_offset,
                         sizeof disabled_offset),
            0);
  EXPECT_EQ(slot_->attach(pair_.local.get()).error(), EBADMSG);
  EXPECT_EQ(slot_->receive(pair_.local.get()).error(), EBADMSG);
  const int low_offset = 1000;
  ASSERT_EQ(
      ::setsockopt(pair_.local.get(), SOL_SOCKET, SO_PEEK_OFF, &low_offset, sizeof low_offset), 0);
  EXPECT_EQ(slot_->attach(pair_.local.get()).error(), EBADMSG);
}

TEST_F(SessionSlotTest, RecoversUnrecordedSend) {
  const RawArea raw(area_->fd());
  send_published("first,");
  ASSERT_EQ(slot_->send(pair_.local.get()), 6U);
  send_published("second,");
  ASSERT_EQ(slot_->send(pair_.local.get()), 7U);
  raw.control(slot_->index()).out_sent -= 7;
  restart();
  EXPECT_EQ(slot_->sendable(), "");
  EXPECT_EQ(slot_->sent(), 13U);
  restart();
  EXPECT_EQ(slot_->sent(), 13U) << "the bytes must be counted only once";
  EXPECT_EQ(read_all(pair_.peer.get()), "first,second,");
}

TEST_F(SessionSlotTest, ResumesPartialSend) {
  const std::string bytes = pattern(1, 900'000);
  send_published(bytes);
  std::string received;
  for (int i = 0; received.size() < bytes.size() && i < 1000; ++i) {
    while (slot_->send(pair_.local.get()).has_value() && !slot_->sendable().empty()) {
    }
    received += read_all(pair_.peer.get());
    restart();
  }
  EXPECT_EQ(received, bytes);
  EXPECT_EQ(slot_->send(pair_.local.get()), 0U);
}

TEST_F(SessionSlotTest, SendToClosedPeerReturnsEpipeWithoutSignal) {
  pair_.peer.reset();
  send_published("x");
  EXPECT_EQ(slot_->send(pair_.local.get()).error(), EPIPE);
  slot_->discard_sendable();
  EXPECT_EQ(slot_->sendable(), "");
}

// Uses frames of up to 4112 bytes. Each burst ends with a partial frame.
TEST_F(SessionSlotTest, BuffersArbitraryFrameSequences) {
  std::string sent;
  std::string handled;
  std::uint64_t ordinal = 0;
  for (std::uint64_t i = 0; handled.size() < 2'000'000; ++i) {
    const std::string burst = pattern(i, 1 + i * 7919 % 12'000);
    write_all(pair_.peer.get(), burst);
    sent += burst;
    for (;;) {
      const auto count = slot_->receive(pair_.local.get());
      if (!count) {
        ASSERT_EQ(count.error(), EAGAIN);
        break;
      }
      // Consume pseudo-frames whose length is derived from their position.
      for (;;) {
        const auto from = slot_->progress().in_begin;
        const std::size_t frame = 16 + from * 31 % 4097;
        if (slot_->input(from).size() < frame) break;
        handled += slot_->input(from).substr(0, frame);
        publish(from + frame, ++ordinal);
      }
    }
    if (i % 13 == 0) restart();
  }
  EXPECT_EQ(handled, sent.substr(0, handled.size()));
  EXPECT_EQ(sent.substr(handled.size()), unhandled());
}

TEST_F(SessionSlotTest, FullInputBufferReturnsEnobufsWithoutLoss) {
  const std::string bytes = pattern(1, 30'000);
  write_all(pair_.peer.get(), bytes);
  int error = 0;
  while (error == 0) {
    const auto count = slot_->receive(pair_.local.get());
    error = count ? 0 : count.error();
  }
  EXPECT_EQ(error, ENOBUFS);
  std::string handled;
  for (int i = 0; i < 10; ++i) {
    handled += unhandled();
    publish(slot_->in_end(), handled.size());
    (void)slot_->receive(pair_.local.get());
  }
  EXPECT_EQ(handled, bytes);
}

TEST_F(SessionSlotTest, IdleConnectionUsesFourPages) {
  const std::uint64_t before = allocated_pages(area_->fd());
  SessionSlot& slot = test::open_slot(*area_, 2);
  for (int i = 0; i < 1000; ++i) {
    write_all(pair_.peer.get(), "a request of an ordinary length");
    ASSERT_TRUE(slot.receive(pair_.local.get()).has_value());
    ASSERT_TRUE(slot.output().append("a reply"));
    ASSERT_TRUE(slot.log().append("a logged transaction operation."));
    auto progress = slot.progress();
    progress.in_begin = slot.in_end();
    progress.out_begin = slot.sent();
    progress.out_end = slot.output().end();
    progress.log_end = slot.log().end();
    if (i % 50 == 49) progress.log_begin = progress.log_end;
    slot.publish(progress);
    ASSERT_TRUE(slot.send(pair_.local.get()).has_value());
    read_all(pair_.peer.get());
  }
  EXPECT_LE(allocated_pages(area_->fd()), before + 4);
  write_all(pair_.peer.get(), "as before");
  ASSERT_TRUE(slot.receive(pair_.local.get()).has_value());
  EXPECT_EQ(slot.input(slot.progress().in_begin), "as before");
}

TEST_F(SessionSlotTest, DerivesRingIndicesFromByteCounts) {
  SessionSlot& ring = test::open_slot(*area_, 2, SessionKind::kRing);
  ring.set_ring_indices(0xFFFFFFF0U, 5);
  const auto space = ring.input_buffer();
  ASSERT_GE(space.size(), 4112U);
  std::copy_n("request from a ring.", 20, space.data());
  ring.add_input(20);
  EXPECT_EQ(ring.req_cons(), 4U) << "the index wraps at 32 bits, as in the ring page";
  ASSERT_TRUE(ring.output().append("reply"));
  auto progress = ring.progress();
  progress.out_end = ring.output().end();
  ring.publish(progress);
  ring.begin_send(5);
  ring.finish_send(3);
  EXPECT_EQ(ring.rsp_prod(), 8U);
  restart();
  SessionSlot& restored = *find_slot(*area_, 2);
  EXPECT_EQ(restored.kind(), SessionKind::kRing);
  EXPECT_EQ(restored.input(0), "request from a ring.");
  EXPECT_EQ(restored.req_cons(), 4U);
  EXPECT_EQ(restored.rsp_prod(), 8U);
  EXPECT_EQ(restored.sendable(), "ly");
  EXPECT_EQ(restored.unfinished_send(), 0U);
}

TEST_F(SessionSlotTest, DetectsInterruptedRingSend) {
  SessionSlot& ring = test::open_slot(*area_, 2, SessionKind::kRing);
  ASSERT_TRUE(ring.output().append("reply"));
  auto progress = ring.progress();
  progress.out_end = ring.output().end();
  ring.publish(progress);
  ring.begin_send(4);
  restart();
  SessionSlot& restored = *find_slot(*area_, 2);
  EXPECT_EQ(restored.unfinished_send(), 4U);
  EXPECT_EQ(restored.rsp_prod(), 0U);
  restored.finish_send(4);
  EXPECT_EQ(restored.rsp_prod(), 4U);
  restart();
  EXPECT_EQ(find_slot(*area_, 2)->unfinished_send(), 0U);
  EXPECT_EQ(find_slot(*area_, 2)->sendable(), "y");
}

}  // namespace
}  // namespace vxs::daemon::test
