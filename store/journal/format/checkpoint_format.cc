#include "store/journal/format/checkpoint_format.hh"

#include <algorithm>
#include <bit>
#include <cstring>

#include "store/base/bytes.hh"
#include "store/base/crc32c.hh"

namespace vxs::store {
namespace {

constexpr std::string_view kMagic = "VXSCKPT\n";
constexpr std::uint32_t kCleanShutdown = 1;
constexpr std::uint32_t kHistoryOff = 2;
constexpr std::uint32_t kImported = 4;
constexpr std::size_t kCrcOffset = kCheckpointHeaderBytes - 4;
constexpr std::size_t kCheckpointBootIdOffset = 64;

}  // namespace

std::string encode_checkpoint_header(const CheckpointMeta& meta) {
  std::string out(kCheckpointHeaderBytes, '\0');
  char* p = out.data();
  std::memcpy(p, kMagic.data(), kMagic.size());
  store_integer(p + 8, kCheckpointVersion, std::endian::little);
  store_integer(p + 12, static_cast<std::uint32_t>(kCheckpointHeaderBytes), std::endian::little);
  store_integer(p + 16, meta.seq, std::endian::little);
  store_integer(p + 24, static_cast<std::uint64_t>(meta.time_us), std::endian::little);
  store_integer(p + 32, meta.start_count, std::endian::little);
  store_integer(p + 40, meta.last_connection, std::endian::little);
  store_integer(p + 48,
                (meta.clean_shutdown ? kCleanShutdown : 0U) |
                    (meta.history.disabled ? kHistoryOff : 0U) |
                    (meta.is_imported ? kImported : 0U),
                std::endian::little);
  store_integer(p + 56, meta.history.seq, std::endian::little);
  meta.boot_id.copy(p + kCheckpointBootIdOffset, kBootIdBytes);
  store_integer(p + kCrcOffset, crc32c(0, p, kCrcOffset), std::endian::little);
  return out;
}

HeaderState decode_checkpoint_header(std::string_view bytes, CheckpointMeta& out) {
  if (bytes.size() < kCheckpointHeaderBytes) return HeaderState::kBad;
  const char* p = bytes.data();
  if (bytes.substr(0, kMagic.size()) != kMagic ||
      load_integer<std::uint32_t>(p + kCrcOffset, std::endian::little) !=
          crc32c(0, p, kCrcOffset)) {
    return HeaderState::kBad;
  }
  if (load_integer<std::uint32_t>(p + 8, std::endian::little) != kCheckpointVersion)
    return HeaderState::kUnsupportedVersion;
  if (load_integer<std::uint32_t>(p + 12, std::endian::little) != kCheckpointHeaderBytes)
    return HeaderState::kBad;
  out.seq = load_integer<std::uint64_t>(p + 16, std::endian::little);
  out.time_us = static_cast<std::int64_t>(load_integer<std::uint64_t>(p + 24, std::endian::little));
  out.start_count = load_integer<std::uint64_t>(p + 32, std::endian::little);
  out.last_connection = load_integer<std::uint64_t>(p + 40, std::endian::little);
  const auto flags = load_integer<std::uint32_t>(p + 48, std::endian::little);
  out.clean_shutdown = (flags & kCleanShutdown) != 0;
  out.is_imported = (flags & kImported) != 0;
  out.history.disabled = (flags & kHistoryOff) != 0;
  out.history.seq = load_integer<std::uint64_t>(p + 56, std::endian::little);
  const std::string_view boot = bytes.substr(kCheckpointBootIdOffset, kBootIdBytes);
  out.boot_id = boot.substr(0, boot.find('\0'));
  return HeaderState::kGood;
}

std::uint32_t checkpoint_seed(std::string_view header) noexcept {
  return crc32c(0, header.substr(0, kCheckpointHeaderBytes - sizeof(std::uint32_t)));
}

void seal_block(std::string& block, Section section, std::uint32_t index, std::uint32_t seed,
                std::uint16_t flags) {
  char* p = block.data();
  store_integer(p + 4, static_cast<std::uint32_t>(block.size() - kBlockHeaderBytes),
                std::endian::little);
  store_integer(p + 8, static_cast<std::uint16_t>(section), std::endian::little);
  store_integer(p + 10, flags, std::endian::little);
  store_integer(p + 12, index, std::endian::little);
  store_integer(p, crc32c(seed, p + 4, block.size() - 4), std::endian::little);
}

BlockHeader decode_block_header(std::string_view bytes) noexcept {
  const char* p = bytes.data();
  return {.crc = load_integer<std::uint32_t>(p, std::endian::little),
          .bytes = load_integer<std::uint32_t>(p + 4, std::endian::little),
          .section = load_integer<std::uint16_t>(p + 8, std::endian::little),
          .flags = load_integer<std::uint16_t>(p + 10, std::endian::little),
          .index = load_integer<std::uint32_t>(p + 12, std::endian::little)};
}

bool verify_block_checksum(const BlockHeader& header, std::string_view header_bytes,
                           std::string_view payload, std::uint32_t seed) noexcept {
  const std::uint32_t header_crc = crc32c(seed, header_bytes.substr(4, kBlockHeaderBytes - 4));
  return header.crc == crc32c(header_crc, payload);
}

}  // namespace vxs::store
