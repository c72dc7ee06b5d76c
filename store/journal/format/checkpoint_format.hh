// On-disk format of a checkpoint file: header, blocks and entries (see
// docs/internals/journal-format.md).
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "store/journal/format/checkpoint_meta.hh"
#include "store/journal/format/segment_format.hh"

namespace vxs::store {

inline constexpr std::uint32_t kCheckpointVersion = 1;
inline constexpr std::size_t kCheckpointHeaderBytes = 256;
inline constexpr std::size_t kBlockHeaderBytes = 16;
/// Target size of a block's payload. A larger entry gets a block to itself.
inline constexpr std::size_t kBlockPayloadBytes = std::size_t{64} << 10;
inline constexpr std::size_t kMaxBlockBytes = std::size_t{64} << 20;
/// Block flag: a reader that does not recognise the section may skip the block.
inline constexpr std::uint16_t kBlockMaySkip = 1;

/// Type of a block's contents. The value 14 is reserved for open transactions.
enum class Section : std::uint16_t {
  kEnd = 0,
  kSpecialNodes = 1,
  kNodes = 2,
  kWatches = 10,
  kConnections = 11,
  kDomains = 12,
  kQuotas = 13,
  kRings = 15,
};

struct BlockHeader {
  std::uint32_t crc = 0;
  std::uint32_t bytes = 0;
  std::uint16_t section = 0;
  std::uint16_t flags = 0;
  std::uint32_t index = 0;
};

[[nodiscard]] std::string encode_checkpoint_header(const CheckpointMeta& meta);
[[nodiscard]] HeaderState decode_checkpoint_header(std::string_view bytes, CheckpointMeta& out);

/// Returns the seed for the block checksums, which ties each block to its file. The seed is the CRC
/// of the header without its checksum field. That field is excluded because the CRC of any data
/// followed by its own CRC is a constant, so every file would get the same seed.
[[nodiscard]] std::uint32_t checkpoint_seed(std::string_view header) noexcept;

/// Fills in the header and checksum of `block`, which must consist of kBlockHeaderBytes of reserved
/// space followed by the payload. `seed` comes from checkpoint_seed().
void seal_block(std::string& block, Section section, std::uint32_t index, std::uint32_t seed,
                std::uint16_t flags = 0);
[[nodiscard]] BlockHeader decode_block_header(std::string_view bytes) noexcept;
[[nodiscard]] bool verify_block_checksum(const BlockHeader& header, std::string_view header_bytes,
                                         std::string_view payload, std::uint32_t seed) noexcept;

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

/// Reads varints and length-prefixed strings from a block's payload. The methods return false if
/// the input is truncated or malformed. Returned views point into the payload.
class EntryReader {
 public:
  explicit EntryReader(std::string_view bytes) noexcept : remaining_(bytes) {}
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

}  // namespace vxs::store
