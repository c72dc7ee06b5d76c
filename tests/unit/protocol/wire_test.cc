// Tests the encoding and decoding of message frames.
//
// IDs such as A5 in test names refer to docs/internals/conformance.md.

#include "protocol/wire.hh"

#include <gtest/gtest.h>

#include <array>
#include <cstring>
#include <string>

#include "tests/support/protocol/bytes.hh"

namespace vxs::protocol {
namespace {

std::string frame(std::uint32_t len, std::string_view payload) {
  const auto header = encode_header({.type = 2, .req_id = 7, .tx_id = 9, .len = len});
  return std::string(header.data(), header.size()).append(payload);
}

TEST(Wire, A5_HeaderIsFourNativeWordsInOrder) {
  const auto encoded = encode_header({.type = 1, .req_id = 0xa0b0c0d0, .tx_id = 3, .len = 4});
  std::array<std::uint32_t, 4> words{};
  static_assert(sizeof(words) == sizeof(encoded));
  std::memcpy(words.data(), encoded.data(), sizeof(words));
  EXPECT_EQ(words, (std::array<std::uint32_t, 4>{1, 0xa0b0c0d0, 3, 4}));
}

TEST(Wire, A5_AppendedFramePreservesIds) {
  std::string out = "before";
  ASSERT_TRUE(append_frame(out, MessageType::kError, 0xffffffff, 0x80000000, bytes("ENOENT\0")));
  const DecodeResult result = decode_frame(std::string_view(out).substr(6));
  ASSERT_EQ(result.status, DecodeStatus::kFrame);
  EXPECT_EQ(result.header,
            (Header{.type = 16, .req_id = 0xffffffff, .tx_id = 0x80000000, .len = 7}));
  EXPECT_EQ(result.payload, bytes("ENOENT\0"));
  EXPECT_EQ(result.consumed, out.size() - 6);
  EXPECT_TRUE(out.starts_with("before"));
}

TEST(Wire, A6_PayloadLimitIs4096Bytes) {
  const std::string max_payload(kMaxPayload, 'x');
  const std::string legal = frame(4096, max_payload);
  EXPECT_EQ(decode_frame(legal).status, DecodeStatus::kFrame);
  EXPECT_EQ(decode_frame(legal).payload, max_payload);
  EXPECT_EQ(decode_frame(frame(4097, max_payload + "x")).status, DecodeStatus::kTooLong);
}

// A large DIRECTORY reply, if the configuration allows it, must remain decodable in the output
// queue, including by the next daemon process.
TEST(Wire, B0_6_OutgoingFramesMayHoldLargeDirectoryReplies) {
  const std::string payload(kMaxLargeDirectoryReply, 'x');
  const auto header = encode_header({1, 2, 3, static_cast<std::uint32_t>(payload.size())});
  const std::string bytes = std::string(header.data(), header.size()) + payload;
  EXPECT_EQ(decode_outgoing_frame(bytes).payload, payload);
  EXPECT_EQ(decode_frame(bytes).status, DecodeStatus::kTooLong);
  const auto longer = encode_header({1, 2, 3, static_cast<std::uint32_t>(payload.size() + 1)});
  EXPECT_EQ(decode_outgoing_frame({longer.data(), longer.size()}).status, DecodeStatus::kTooLong);
}

TEST(Wire, A7_DetectsOversizedFrameFromHeader) {
  for (const std::uint32_t len : {4097U, 0x7fffffffU, 0x80000000U, 0xffffffffU}) {
    const DecodeResult result = decode_frame(frame(len, ""));
    EXPECT_EQ(result.status, DecodeStatus::kTooLong) << len;
    EXPECT_EQ(result.header.len, len);
    EXPECT_EQ(result.header.req_id, 7U);
    EXPECT_TRUE(result.payload.empty());
    EXPECT_EQ(result.consumed, 0U);
  }
}

TEST(Wire, A6_ValidatesOnlyLength) {
  std::string input = frame(0, "");
  const std::uint32_t unknown_type = 0xdeadbeef;
  std::memcpy(input.data(), &unknown_type, sizeof(unknown_type));
  const DecodeResult result = decode_frame(input);
  EXPECT_EQ(result.status, DecodeStatus::kFrame);
  EXPECT_EQ(result.header.type, unknown_type);
}

TEST(Wire, A9_HeaderWithEmptyPayloadIsCompleteFrame) {
  const std::string encoded = frame(0, "");
  const DecodeResult result = decode_frame(encoded);
  ASSERT_EQ(result.status, DecodeStatus::kFrame);
  EXPECT_TRUE(result.payload.empty());
  EXPECT_EQ(result.consumed, kHeaderSize);
}

TEST(Wire, A10_PartialFrameReportsMissingBytes) {
  const std::string encoded = frame(3, "abc");
  for (std::size_t available = 0; available < encoded.size(); ++available) {
    const DecodeResult result = decode_frame(std::string_view(encoded).substr(0, available));
    EXPECT_EQ(result.status, DecodeStatus::kNeedMore) << available;
    EXPECT_EQ(result.missing, (available < kHeaderSize ? kHeaderSize : encoded.size()) - available);
    EXPECT_EQ(result.consumed, 0U);
  }
}

TEST(Wire, A10_DoesNotConsumeBytesAfterFrame) {
  const std::string encoded = frame(3, "abc") + frame(1, "d");
  const DecodeResult first = decode_frame(encoded);
  ASSERT_EQ(first.status, DecodeStatus::kFrame);
  EXPECT_EQ(first.payload, "abc");
  const DecodeResult second = decode_frame(std::string_view(encoded).substr(first.consumed));
  ASSERT_EQ(second.status, DecodeStatus::kFrame);
  EXPECT_EQ(second.payload, "d");
  EXPECT_EQ(first.consumed + second.consumed, encoded.size());
}

TEST(Wire, B0_6_RejectsOversizedReplyWithoutAppending) {
  std::string out = "before";
  EXPECT_FALSE(append_frame(out, MessageType::kRead, 1, 0, std::string(kMaxPayload + 1, 'x')));
  EXPECT_EQ(out, "before");
  EXPECT_TRUE(append_frame(out, MessageType::kRead, 1, 0, std::string(kMaxPayload, 'x')));
}

TEST(Wire, I10_MessageNamesMatchTraceNames) {
  const char* const names[] = {"CONTROL",
                               "DIRECTORY",
                               "READ",
                               "GET_PERMS",
                               "WATCH",
                               "UNWATCH",
                               "TRANSACTION_START",
                               "TRANSACTION_END",
                               "INTRODUCE",
                               "RELEASE",
                               "GET_DOMAIN_PATH",
                               "WRITE",
                               "MKDIR",
                               "RM",
                               "SET_PERMS",
                               "WATCH_EVENT",
                               "ERROR",
                               "IS_DOMAIN_INTRODUCED",
                               "RESUME",
                               "SET_TARGET",
                               "UNKNOWN",
                               "RESET_WATCHES",
                               "DIRECTORY_PART",
                               "GET_FEATURE",
                               "SET_FEATURE",
                               "GET_QUOTA",
                               "SET_QUOTA",
                               "UNKNOWN"};
  std::uint32_t type = 0;
  for (const char* const name : names) EXPECT_EQ(message_name(type++), name);
  EXPECT_EQ(message_name(0xffffffffU), "UNKNOWN");
  EXPECT_EQ(message_name(MessageType::kSetQuota), "SET_QUOTA");
  EXPECT_EQ(message_name(MessageType::kDirectoryPart), "DIRECTORY_PART");
}

}  // namespace
}  // namespace vxs::protocol
