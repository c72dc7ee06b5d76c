#include "store/base/checksum_line.hh"

#include <bit>
#include <ranges>

#include "store/base/crc32c.hh"
#include "store/base/numbers.hh"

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

/// Restores the one bit whose flip changes the CRC by `difference`. Returns false if there is no
/// such bit. A CRC is linear, so the change depends only on the bit's distance from the end.
bool correct_one_bit(std::string& contents, std::uint32_t difference) noexcept {
  constexpr std::uint32_t kReflectedPolynomial = 0x82F63B78;
  std::uint32_t change = 1;
  for (char& byte : contents | std::views::reverse) {
    for (int mask = 0x80; mask != 0; mask >>= 1) {
      change = (change >> 1U) ^ ((change & 1U) != 0 ? kReflectedPolynomial : 0);
      if (change != difference) continue;
      byte = static_cast<char>(byte ^ mask);
      return true;
    }
  }
  return false;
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
  const std::uint32_t crc = crc32c(0, file.contents);
  const int line_errors = count_differing_bits(checksum_line(crc), line);
  const auto stored =
      parse_integer<std::uint32_t>(line.substr(kChecksumTag.size(), kChecksumDigits), 16);
  if (line_errors == 0) {
    file.state = State::kIntact;
  } else if ((stored && correct_one_bit(file.contents, crc ^ *stored)) || line_errors == 1) {
    file.state = State::kCorrected;
  }
  return file;
}

}  // namespace vxs
