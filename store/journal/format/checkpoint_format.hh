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

}  // namespace vxs::store
