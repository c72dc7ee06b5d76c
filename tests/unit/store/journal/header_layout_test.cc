// Builds each header from the tables in docs/internals/journal-format.md. A round trip would not
// notice a field that has moved, although the files of every release would then be misread.
#include <gtest/gtest.h>

#include "store/base/crc32c.hh"
#include "store/journal/format/checkpoint_format.hh"
#include "store/journal/format/segment_format.hh"

namespace vxs::store::test {
namespace {

class HeaderLayout : public testing::Test {
 protected:
  /// Each byte of the result differs from the others, and from those of the other fields.
  static std::uint64_t field(std::uint64_t number) {
    return 0x8786858483828180 + number * 0x0808080808080808;
  }
  void put(std::size_t offset, std::size_t size, std::uint64_t value) {
    for (std::size_t i = 0; i < size; ++i) page_.at(offset + i) = static_cast<char>(value >> 8 * i);
  }
  void put(std::size_t offset, std::string_view text) { page_.replace(offset, text.size(), text); }
  [[nodiscard]] std::string_view bytes(std::size_t first, std::size_t last) const {
    return std::string_view(page_).substr(first, last + 1 - first);
  }
  void seal() { put(252, 4, crc32c(0, bytes(0, 251))); }

  static constexpr std::uint32_t kSeed = 77;
  const std::string boot_id_ = std::string(63, 'b') + 'z';
  std::string page_ = std::string(4096, '\0');
};

TEST_F(HeaderLayout, SegmentIdentity) {
  for (const bool is_ha : {false, true}) {
    const SegmentIdentity identity{4, field(0), field(1), field(2), field(3), is_ha, boot_id_};
    put(0, "VXSJRNL\n");
    put(8, 4, 4);
    put(12, 4, 4096);
    for (std::size_t i = 0; i < 4; ++i) put(16 + 8 * i, 8, field(i));
    put(48, 4, is_ha);
    put(64, boot_id_);
    seal();
    EXPECT_EQ(encode_identity(identity), bytes(0, 255));
    EXPECT_EQ(identity.seed(), crc32c(0, bytes(24, 39)));
    SegmentIdentity decoded;
    ASSERT_EQ(decode_identity(bytes(0, 255), decoded), HeaderState::kGood);
    EXPECT_EQ(encode_identity(decoded), bytes(0, 255));
  }
  SegmentIdentity unused;
  EXPECT_EQ(decode_identity(bytes(0, 254), unused), HeaderState::kBad);
  put(12, 4, 8192);
  seal();
  EXPECT_EQ(decode_identity(page_, unused), HeaderState::kBad);
  put(8, 4, 5);
  seal();
  EXPECT_EQ(decode_identity(page_, unused), HeaderState::kUnsupportedVersion);
}

TEST_F(HeaderLayout, SegmentOpeningAndLength) {
  SegmentOpening decoded;
  EXPECT_EQ(decode_opening(page_, kSeed, decoded), HeaderState::kZero);
  for (const bool starts_empty : {false, true}) {
    put(516, "VXSO");
    put(520, 8, field(0));
    put(528, 8, field(1));
    put(536, 4, starts_empty);
    put(512, 4, crc32c(kSeed, bytes(516, 575)));
    EXPECT_EQ(encode_opening({field(0), field(1), starts_empty}, kSeed), bytes(512, 575));
    ASSERT_EQ(decode_opening(bytes(0, 575), kSeed, decoded), HeaderState::kGood);
    EXPECT_EQ(encode_opening(decoded, kSeed), bytes(512, 575));
  }
  EXPECT_EQ(decode_opening(page_, kSeed + 1, decoded), HeaderState::kBad);
  put(1024, 8, field(2));
  EXPECT_EQ(decode_published_length(bytes(0, 1031)), field(2));
  EXPECT_EQ(decode_published_length(bytes(0, 1030)), 0U);
}

TEST_F(HeaderLayout, Frame) {
  put(4, 4, 3);
  put(8, 8, field(0));
  put(16, 2, 0x0102);
  put(18, 2, 0x0304);
  put(24, "abc");
  put(0, 4, crc32c(kSeed, bytes(4, 26)));
  std::string frame(32, '!');
  frame.replace(24, 3, "abc");
  put_frame_header(frame.data(), field(0), 0x0102, 0x0304, 3);
  seal_frame(frame.data(), kSeed);
  EXPECT_EQ(frame, bytes(0, 31));
  const Frame parsed = parse_frame(frame, kSeed).value();
  EXPECT_EQ(std::tie(parsed.seq, parsed.type, parsed.flags, parsed.payload, parsed.bytes),
            std::tuple(field(0), 0x0102, 0x0304, "abc", 32U));
  EXPECT_FALSE(parse_frame(bytes(0, 30), kSeed));
}

TEST_F(HeaderLayout, Checkpoint) {
  for (const unsigned flags : {0U, 1U, 2U, 4U}) {
    CheckpointMeta meta{.seq = field(0),
                        .time_us = static_cast<std::int64_t>(field(1)),
                        .boot_id = boot_id_,
                        .start_count = field(2),
                        .last_connection = field(3),
                        .clean_shutdown = flags == 1,
                        .is_imported = flags == 4};
    meta.history.disabled = flags == 2;
    meta.history.seq = field(4);
    put(0, "VXSCKPT\n");
    put(8, 4, 1);
    put(12, 4, 256);
    for (std::size_t i = 0; i < 4; ++i) put(16 + 8 * i, 8, field(i));
    put(48, 4, flags);
    put(56, 8, field(4));
    put(64, boot_id_);
    seal();
    EXPECT_EQ(encode_checkpoint_header(meta), bytes(0, 255));
    EXPECT_EQ(checkpoint_seed(page_), crc32c(0, bytes(0, 251)));
    CheckpointMeta decoded;
    ASSERT_EQ(decode_checkpoint_header(bytes(0, 255), decoded), HeaderState::kGood);
    EXPECT_EQ(encode_checkpoint_header(decoded), bytes(0, 255));
  }
  CheckpointMeta unused;
  put(12, 4, 512);
  seal();
  EXPECT_EQ(decode_checkpoint_header(page_, unused), HeaderState::kBad);
  put(8, 4, 2);
  seal();
  EXPECT_EQ(decode_checkpoint_header(page_, unused), HeaderState::kUnsupportedVersion);
}

}  // namespace
}  // namespace vxs::store::test
