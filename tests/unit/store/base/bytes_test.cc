#include "store/base/bytes.hh"

#include <gtest/gtest.h>

#include <bit>
#include <cstdint>
#include <string>

namespace vxs {
namespace {

TEST(Bytes, AppendIntegerUsesRequestedOrder) {
  std::string bytes;
  append_integer(bytes, std::uint16_t{0x0102}, std::endian::big);
  append_integer(bytes, std::uint32_t{0x030405ff}, std::endian::little);
  EXPECT_EQ(bytes, "\x01\x02\xff\x05\x04\x03");
}

TEST(Bytes, LoadAndStoreAcceptUnalignedAddresses) {
  std::string bytes(6, '.');
  store_integer(&bytes[1], std::uint32_t{0x61626364}, std::endian::big);
  EXPECT_EQ(bytes, ".abcd.");
  EXPECT_EQ(load_integer<std::uint32_t>(&bytes[1], std::endian::big), 0x61626364U);
  EXPECT_EQ(load_integer<std::uint32_t>(&bytes[1], std::endian::little), 0x64636261U);
}

TEST(Bytes, BigEndianShorthandsRoundTrip) {
  std::string bytes;
  append_be32(bytes, 0xff020304);
  append_be64(bytes, 0xfe060708090a0b0c);
  EXPECT_EQ(bytes, "\xff\x02\x03\x04\xfe\x06\x07\x08\x09\x0a\x0b\x0c");
  EXPECT_EQ(be32(bytes), 0xff020304U);
  EXPECT_EQ(be64(bytes, 4), 0xfe060708090a0b0cU);
}

}  // namespace
}  // namespace vxs
