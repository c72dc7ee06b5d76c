// Variable-length integers as in protobuf and Git deltas: seven bits per byte, lowest bits first.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace vxs {

inline void append_varint(std::string& out, std::uint64_t value) {
  char buffer[10];
  std::size_t size = 0;
  while (value >= 0x80) {
    buffer[size++] = static_cast<char>(value | 0x80);
    value >>= 7;
  }
  buffer[size++] = static_cast<char>(value);
  out.append(buffer, size);
}

/// Reads varints and length-prefixed strings. The methods return false if the input is truncated
/// or malformed. Returned views point into the input.
class VarintReader {
 public:
  explicit VarintReader(std::string_view bytes) noexcept : remaining_(bytes) {}
  [[nodiscard]] bool done() const noexcept { return remaining_.empty(); }
  [[nodiscard]] bool varint(std::uint64_t& value) noexcept {
    value = 0;
    for (unsigned shift = 0; shift < 64 && !remaining_.empty(); shift += 7) {
      const auto byte = static_cast<unsigned char>(remaining_.front());
      remaining_.remove_prefix(1);
      value |= std::uint64_t{byte & 0x7FU} << shift;
      if (byte < 0x80) return shift < 63 || byte <= 1;
    }
    return false;
  }
  [[nodiscard]] bool bytes(std::string_view& out) noexcept {
    std::uint64_t size = 0;
    if (!varint(size) || size > remaining_.size()) return false;
    out = remaining_.substr(0, static_cast<std::size_t>(size));
    remaining_.remove_prefix(static_cast<std::size_t>(size));
    return true;
  }

 private:
  std::string_view remaining_;
};

}  // namespace vxs
