// A path component prepared for lookup. Its length, hash and first eight bytes are computed in a
// single pass over the path.
#pragma once

#include <bit>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <string_view>

#include "store/tree/node_block.hh"

namespace vxs::store {

/// Number of hash bits used. Tests reduce it to provoke collisions.
#ifndef VXS_TREE_HASH_BITS
#define VXS_TREE_HASH_BITS 32
#endif

struct ChildName {
  const char* data = nullptr;
  std::uint32_t size = 0;
  std::uint32_t hash = 0;
  std::uint64_t first_word = 0;  ///< bytes 0..7, little-endian, zero past the end

  [[nodiscard]] std::string_view view() const noexcept { return {data, size}; }

  /// Parses the component that starts at `text[from]` and ends at the next '/' or the end of
  /// `text`. Reads the component once, eight bytes at a time.
  [[nodiscard, gnu::always_inline]] static ChildName scan(std::string_view text,
                                                          std::size_t from) noexcept;
  /// Parses a single name. If `name` contains a '/', it is not a valid child name and the result's
  /// size differs from name.size().
  [[nodiscard]] static ChildName from_name(std::string_view name) noexcept { return scan(name, 0); }
};

namespace detail {

inline std::uint64_t little_endian(std::uint64_t word) noexcept {
  if constexpr (std::endian::native == std::endian::big) word = __builtin_bswap64(word);
  return word;
}

inline std::uint64_t load_word(const char* bytes) noexcept {
  std::uint64_t word;
  std::memcpy(&word, bytes, sizeof word);
  return little_endian(word);
}

/// Loads `size` bytes, where size < 8, into a word. `before` is the number of readable bytes that
/// precede `bytes`.
inline std::uint64_t load_tail(const char* bytes, std::size_t size, std::size_t before) noexcept {
  if (size == 0) return 0;
  if (before + size >= 8) return load_word(bytes + size - 8) >> (8 * (8 - size));
  std::uint64_t word = 0;
  for (std::size_t i = 0; i < size; ++i) {
    word |= std::uint64_t{static_cast<unsigned char>(bytes[i])} << (8 * i);
  }
  return word;
}

inline std::uint64_t hash_word(std::uint64_t h, std::uint64_t word) noexcept {
  h = (h ^ word) * 0x9E3779B97F4A7C15U;
  return h ^ (h >> 32);
}

}  // namespace detail

inline ChildName ChildName::scan(std::string_view text, std::size_t from) noexcept {
  constexpr std::uint64_t kLow = 0x0101010101010101U;
  constexpr std::uint64_t kHigh = 0x8080808080808080U;
  constexpr std::uint64_t kSlashes = kLow * static_cast<unsigned char>('/');
  ChildName name;
  name.data = text.data() + from;
  const std::size_t available = text.size() - from;
  std::uint64_t h = 0xA0761D6478BD642FU;
  std::size_t pos = 0;
  for (;;) {
    const std::size_t rest = available - pos;
    const std::uint64_t word = rest >= 8 ? detail::load_word(name.data + pos)
                                         : detail::load_tail(name.data + pos, rest, from + pos);
    // The lowest set bit marks the first '/'. Higher bits may be false positives.
    const std::uint64_t x = word ^ kSlashes;
    const std::uint64_t found = (x - kLow) & ~x & kHigh;
    std::size_t length = rest < 8 ? rest : 8;
    if (found != 0) length = static_cast<std::size_t>(std::countr_zero(found)) / 8;
    const std::uint64_t masked =
        length == 8 ? word : word & ((std::uint64_t{1} << (8 * length)) - 1);
    if (pos == 0) name.first_word = masked;
    h = detail::hash_word(h, masked);
    pos += length;
    if (length < 8) break;
  }
  name.size = static_cast<std::uint32_t>(pos);
  h = detail::hash_word(h, pos);
  name.hash = static_cast<std::uint32_t>((h * 0xE7037ED1A0B428DBU) >> 32);
  if constexpr (VXS_TREE_HASH_BITS < 32) name.hash &= (1U << (VXS_TREE_HASH_BITS % 32)) - 1;
  return name;
}

[[nodiscard]] inline std::uint32_t name_hash(const NodeBlock& node) noexcept {
  return ChildName::from_name(node.name()).hash;
}

/// Returns true if the node's name is `name`. The node's block is always large enough to load a
/// whole word of the name.
[[nodiscard, gnu::always_inline]] inline bool has_name(const NodeBlock& node,
                                                       const ChildName& name) noexcept {
  if (node.name_size != name.size) return false;
  const std::uint64_t word = detail::load_word(node.text());
  if (name.size >= 8) {
    return word == name.first_word &&
           std::memcmp(node.text() + 8, name.data + 8, name.size - 8) == 0;
  }
  return (word & ((std::uint64_t{1} << (8 * name.size)) - 1)) == name.first_word;
}

}  // namespace vxs::store
