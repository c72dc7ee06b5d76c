// Tests for converting a connection between the state stream and a session slot (H9).
//
// IDs such as H9 in test names refer to docs/internals/conformance.md.
#include "daemon/update/slot_stream.hh"

#include <gtest/gtest.h>

#include "daemon/session/session_area.hh"
#include "protocol/wire.hh"

namespace vxs::swap {
namespace {

using daemon::SessionArea;
using daemon::SessionSlot;
using store::migration::LiveConnection;

std::string frame(std::size_t payload, protocol::MessageType type = protocol::MessageType::kRead) {
  std::string bytes;
  EXPECT_TRUE(protocol::append_frame(bytes, type, 7, 0, std::string(payload, 'x')));
  return bytes;
}

constexpr TxId kFirstTx = 1234;

class SlotStream : public testing::Test {
 protected:
  SessionSlot& open() {
    const auto slot = area_->open_slot({.connection = 5, .descriptor = 9, .peer = {}});
    EXPECT_TRUE(slot.has_value());
    return **slot;
  }
  // Reopens the session area as a restarted daemon would, and returns the first open slot.
  SessionSlot& reopen() {
    Descriptor fd(::dup(area_->fd()));
    area_.reset();
    area_ = std::move(*SessionArea::adopt(std::move(fd)));
    return *area_->open_slots().front();
  }

  std::unique_ptr<SessionArea> area_ =
      std::move(*SessionArea::create({.slots = 4, .output_limit = 1 << 20, .log_limit = 1 << 16}));
};

TEST_F(SlotStream, H9_RoundTripsInFlightData) {
  LiveConnection live{.id = 5, .input = frame(10) + frame(100).substr(0, 20), .output = frame(3)};
  ASSERT_TRUE(fill_slot(live, kFirstTx, open()));
  SessionSlot& slot = reopen();
  EXPECT_EQ(slot.input(slot.progress().in_begin), live.input);
  EXPECT_EQ(slot.sendable(), live.output);
  EXPECT_EQ(slot.progress().handled, 0U);
  EXPECT_EQ(slot.next_tx(), kFirstTx);
  EXPECT_EQ(read_slot(slot), live);
}

TEST_F(SlotStream, RoundTripsIdleConnection) {
  ASSERT_TRUE(fill_slot(LiveConnection{.id = 5}, kFirstTx, open()));
  EXPECT_EQ(read_slot(reopen()), LiveConnection{.id = 5});
}

TEST_F(SlotStream, H9_RejectsOversizedInput) {
  LiveConnection live{.id = 5, .input = std::string(20'000, 'x')};
  EXPECT_FALSE(fill_slot(live, kFirstTx, open()));
}

// The first `cut` bytes of the first reply have already been sent. Regardless of their contents,
// the remainder must be sent unchanged and the next frame boundary must be found.
TEST_F(SlotStream, H9_RoundTripsPartlySentFrame) {
  for (const std::size_t payload : {0U, 1U, 5U, 16U, 4080U, 4095U, 4096U}) {
    const std::string first_frame = frame(payload);
    for (std::size_t cut = 1; cut < first_frame.size(); cut += cut < 20 ? 1 : 997) {
      SCOPED_TRACE(testing::Message() << payload << " bytes, cut at " << cut);
      const std::string rest = first_frame.substr(cut);
      LiveConnection live{
          .id = 5, .output = rest + frame(8), .partial = static_cast<std::uint16_t>(rest.size())};
      const std::string prefix = synthesise_frame_prefix(rest);
      const auto decoded = protocol::decode_frame(prefix + live.output);
      ASSERT_EQ(decoded.status, protocol::DecodeStatus::kFrame);
      EXPECT_EQ(decoded.consumed, prefix.size() + rest.size());
      SessionSlot& slot = open();
      ASSERT_TRUE(fill_slot(live, kFirstTx, slot));
      EXPECT_EQ(slot.sendable(), live.output);
      EXPECT_EQ(read_slot(slot), live);
      area_->close_slot(slot);
    }
  }
}

TEST_F(SlotStream, H9_DetectsOversizedReplyUntilFullySent) {
  const std::string payload(70'000, 'x');
  const auto header = protocol::encode_header(
      {.type = static_cast<std::uint32_t>(protocol::MessageType::kDirectory),
       .req_id = 7,
       .tx_id = 0,
       .len = static_cast<std::uint32_t>(payload.size())});
  const std::string oversized = std::string(header.data(), header.size()) + payload;
  SessionSlot& slot = open();
  ASSERT_TRUE(slot.output().append(oversized) && slot.output().append(frame(100)));
  auto progress = slot.progress();
  progress.out_end = slot.output().end();
  slot.publish(progress);
  EXPECT_TRUE(has_oversized_reply(slot));
  slot.finish_send(oversized.size() - 1);
  EXPECT_TRUE(has_oversized_reply(slot));
  slot.finish_send(1);
  EXPECT_FALSE(has_oversized_reply(slot));
  slot.finish_send(6);
  const LiveConnection live = read_slot(slot);
  EXPECT_EQ(live.partial, 110U);
  EXPECT_EQ(live.output, frame(100).substr(6));
}

}  // namespace
}  // namespace vxs::swap
