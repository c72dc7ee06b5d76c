#include "store/base/crc32c.hh"

#include <gtest/gtest.h>

#include <random>
#include <string>

namespace vxs::store {
namespace {

TEST(Crc32c, MatchesRfc3720TestVectors) {
  EXPECT_EQ(crc32c(0, "123456789"), 0xE3069283U);
  EXPECT_EQ(crc32c(0, std::string(32, '\0')), 0x8A9136AAU);
  EXPECT_EQ(crc32c(0, std::string(32, '\xff')), 0x62A8AB43U);
  EXPECT_EQ(crc32c(0, ""), 0U);
}

TEST(Crc32c, IeeePolynomialMatchesZlib) {
  EXPECT_EQ(crc32_ieee("123456789"), 0xCBF43926U);
  EXPECT_EQ(crc32_ieee("The quick brown fox jumps over the lazy dog"), 0x414FA339U);
  EXPECT_EQ(crc32_ieee(""), 0U);
}

TEST(Crc32c, HardwareAndPortableVersionsAgreeAndAreIncremental) {
  std::mt19937_64 random(7);
  for (int round = 0; round < 300; ++round) {
    std::string data(random() % 300, '\0');
    for (char& c : data) c = static_cast<char>(random());
    const std::size_t split = data.empty() ? 0 : random() % data.size();
    const std::uint32_t expected = crc32c(0, data);
    EXPECT_EQ(crc32c_portable(0, data.data(), data.size()), expected);
    EXPECT_EQ(crc32c(crc32c(0, data.substr(0, split)), data.substr(split)), expected);
    const std::uint32_t prefix_crc = crc32c_portable(0, data.data(), split);
    EXPECT_EQ(crc32c_portable(prefix_crc, data.data() + split, data.size() - split), expected);
  }
}

}  // namespace
}  // namespace vxs::store
