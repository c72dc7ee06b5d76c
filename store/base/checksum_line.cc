#include "store/base/checksum_line.hh"

#include <bit>

#include "store/base/crc32c.hh"

namespace vxs {
namespace {

constexpr std::string_view kChecksumTag = "#crc32c=";
constexpr std::size_t kChecksumDigits = 8;
static_assert(kChecksumTag.size() + kChecksumDigits + 1 == kChecksumLineBytes);

std::string checksum_line(std::uint32_t crc) {
  std::string line(kChecksumTag);
  for (std::size_t i = 0; i < kChecksumDigits; ++i, crc <<= 4U) {
    line += "0123456789abcdef"[crc >> 28U];
  }
  return line + '\n';
}

/// REQUIRES: `a` is not longer than `b`.
int count_differing_bits(std::string_view a, std::string_view b) noexcept {
  int count = 0;
  for (std::size_t i = 0; i < a.size(); ++i) {
    count += std::popcount(static_cast<unsigned char>(a[i] ^ b[i]));
  }
  return count;
}

}  // namespace

std::string with_checksum(std::string_view contents) {
  return std::string(contents) + checksum_line(crc32c(0, contents));
}

CheckedContents verify_checksum(std::string_view bytes) {
  using State = CheckedContents::State;
  // Damage to the tag must not make the file pass for an unchecked one.
  constexpr int kMaxDamagedTagBits = 8;
  if (bytes.size() < kChecksumLineBytes) return {State::kUnchecked, std::string(bytes)};
  const std::string_view line = bytes.substr(bytes.size() - kChecksumLineBytes);
  if (count_differing_bits(kChecksumTag, line) > kMaxDamagedTagBits) {
    return {State::kUnchecked, std::string(bytes)};
  }
  CheckedContents file{State::kCorrupt, std::string(bytes.substr(0, bytes.size() - line.size()))};
  if (line == checksum_line(crc32c(0, file.contents))) file.state = State::kIntact;
  return file;
}

}  // namespace vxs
