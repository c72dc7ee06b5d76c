#include "store/base/checksum_line.hh"

#include <gtest/gtest.h>

namespace vxs {
namespace {

using ChecksumState = CheckedContents::State;

std::string with_flipped_bit(std::string bytes, std::size_t bit) {
  bytes[bit / 8] = static_cast<char>(bytes[bit / 8] ^ (1 << (bit % 8)));
  return bytes;
}

TEST(ChecksumLine, HasStableFormat) {
  EXPECT_EQ(with_checksum("123456789"), "123456789#crc32c=e3069283\n");
  EXPECT_EQ(verify_checksum("123456789#crc32c=e3069283\n").state, ChecksumState::kIntact);
}

TEST(ChecksumLine, DetectsAnySingleBit) {
  for (const std::string& contents : {std::string(), std::string("epoch 1234\n\0\xff", 13)}) {
    const std::string bytes = with_checksum(contents);
    for (std::size_t bit = 0; bit < 8 * bytes.size(); ++bit) {
      const CheckedContents file = verify_checksum(with_flipped_bit(bytes, bit));
      EXPECT_EQ(file.state, ChecksumState::kCorrupt) << bit;
    }
  }
}

TEST(ChecksumLine, DetectsAnyTwoFlippedBits) {
  const std::string contents = "1234 boot-id\n";
  const std::string bytes = with_checksum(contents);
  for (std::size_t first = 0; first < 8 * bytes.size(); ++first) {
    for (std::size_t second = 0; second < first; ++second) {
      const auto file = verify_checksum(with_flipped_bit(with_flipped_bit(bytes, first), second));
      ASSERT_TRUE(file.is_corrupt()) << first << ' ' << second;
    }
  }
}

TEST(ChecksumLine, PassesOnFilesWithoutChecksum) {
  for (const std::string text : {"", "0 0\n", "done /local/domain/*/data/password\n"}) {
    EXPECT_EQ(verify_checksum(text).state, ChecksumState::kUnchecked);
    EXPECT_EQ(verify_checksum(text).contents, text);
  }
}

}  // namespace
}  // namespace vxs
