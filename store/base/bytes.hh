// Fixed-width integers in a given byte order. Git's files are big-endian, the journal is
// little-endian, and a state stream names its byte order in its header.
#pragma once

#include <algorithm>
#include <array>
#include <bit>
#include <cassert>
#include <concepts>
#include <cstdint>
#include <cstring>
#include <string>
#include <string_view>

namespace vxs {

/// Converts `value` from the host's byte order to `order`, or back.
template <std::unsigned_integral Integer>
[[nodiscard]] constexpr Integer to_byte_order(Integer value, std::endian order) noexcept {
  if (order == std::endian::native) return value;
  auto bytes = std::bit_cast<std::array<char, sizeof(Integer)>>(value);
  std::reverse(bytes.begin(), bytes.end());
  return std::bit_cast<Integer>(bytes);
}

/// Reads an integer from memory, which need not be aligned.
template <std::unsigned_integral Integer>
[[nodiscard]] Integer load_integer(const void* from, std::endian order) noexcept {
  Integer value = 0;
  std::memcpy(&value, from, sizeof value);
  return to_byte_order(value, order);
}

/// Writes an integer to memory, which need not be aligned.
template <std::unsigned_integral Integer>
void store_integer(void* to, Integer value, std::endian order) noexcept {
  value = to_byte_order(value, order);
  std::memcpy(to, &value, sizeof value);
}

template <std::unsigned_integral Integer>
void append_integer(std::string& out, Integer value, std::endian order) {
  std::array<char, sizeof value> bytes{};
  store_integer(bytes.data(), value, order);
  out.append(bytes.data(), bytes.size());
}

// Shorthands for the widths that Git uses. REQUIRES: `bytes` holds the integer at `offset`.
[[nodiscard]] inline std::uint32_t be32(std::string_view bytes, std::size_t offset = 0) noexcept {
  assert(offset + 4 <= bytes.size());
  return load_integer<std::uint32_t>(bytes.data() + offset, std::endian::big);
}
[[nodiscard]] inline std::uint64_t be64(std::string_view bytes, std::size_t offset = 0) noexcept {
  assert(offset + 8 <= bytes.size());
  return load_integer<std::uint64_t>(bytes.data() + offset, std::endian::big);
}
inline void append_be32(std::string& out, std::uint32_t value) {
  append_integer(out, value, std::endian::big);
}
inline void append_be64(std::string& out, std::uint64_t value) {
  append_integer(out, value, std::endian::big);
}

}  // namespace vxs
