// Big-endian integer encoding, as used in Git pack and index files.
#pragma once

#include <array>
#include <cassert>
#include <cstdint>
#include <string>
#include <string_view>

namespace vxs::store {

inline void append_be32(std::string& out, std::uint32_t value) {
  const std::array<char, 4> bytes{
      static_cast<char>(value >> 24U), static_cast<char>(value >> 16U & 0xFFU),
      static_cast<char>(value >> 8U & 0xFFU), static_cast<char>(value & 0xFFU)};
  out.append(bytes.data(), bytes.size());
}
inline void append_be64(std::string& out, std::uint64_t value) {
  append_be32(out, static_cast<std::uint32_t>(value >> 32U));
  append_be32(out, static_cast<std::uint32_t>(value));
}

/// Decodes the integer at `offset`. REQUIRES: `bytes` has 4 bytes (8 for be64) at that offset.
[[nodiscard]] inline std::uint32_t be32(std::string_view bytes, std::size_t offset = 0) noexcept {
  assert(offset + 4 <= bytes.size());
  std::uint32_t value = 0;
  for (const char c : bytes.substr(offset, 4)) value = value << 8U | static_cast<unsigned char>(c);
  return value;
}
[[nodiscard]] inline std::uint64_t be64(std::string_view bytes, std::size_t offset = 0) noexcept {
  return std::uint64_t{be32(bytes, offset)} << 32U | be32(bytes, offset + 4);
}

}  // namespace vxs::store
