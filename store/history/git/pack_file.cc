#include "store/history/git/pack_file.hh"

#include <algorithm>

#include "store/base/bytes.hh"

namespace vxs::store {
std::optional<std::vector<PackEntry>> parse_pack_index(std::string_view index) {
  using namespace std::string_view_literals;
  constexpr std::size_t kFanoutOffset = 8;
  constexpr std::size_t kIdsOffset = kFanoutOffset + 4 * 256;
  constexpr std::uint32_t kLargeOffset = 0x80000000U;
  if (index.size() < kIdsOffset + 2 * ObjectId::kSize || !index.starts_with("\377tOc\0\0\0\2"sv)) {
    return std::nullopt;
  }
  const std::size_t count = be32(index, kIdsOffset - 4);
  const std::size_t crcs = kIdsOffset + count * ObjectId::kSize;
  const std::size_t offsets = crcs + count * 4;
  const std::size_t large_offsets = offsets + count * 4;
  if (index.size() < large_offsets + 2 * ObjectId::kSize) return std::nullopt;
  std::vector<PackEntry> entries(count);
  for (std::size_t i = 0; i < count; ++i) {
    PackEntry& entry = entries[i];
    entry.id = ObjectId::from_raw(index.substr(kIdsOffset + i * ObjectId::kSize, ObjectId::kSize));
    entry.crc = be32(index, crcs + 4 * i);
    entry.offset = be32(index, offsets + 4 * i);
    if (entry.offset < kLargeOffset) continue;
    const std::size_t pos = large_offsets + 8 * (entry.offset - kLargeOffset);
    if (pos + 8 + 2 * ObjectId::kSize > index.size()) return std::nullopt;
    entry.offset = be64(index, pos);
  }
  std::ranges::sort(entries, {}, &PackEntry::offset);
  return entries;
}

std::optional<EntryHeader> parse_entry_header(std::string_view entry) noexcept {
  constexpr unsigned kOfsDelta = 6;
  EntryHeader header;
  const auto next = [&]() -> int {
    if (header.length >= entry.size() || header.length > 20) return -1;
    return static_cast<unsigned char>(entry[header.length++]);
  };
  int byte = next();
  if (byte < 0) return std::nullopt;
  header.type = static_cast<unsigned>(byte) >> 4U & 7U;
  header.size = static_cast<unsigned>(byte) & 0xFU;
  for (unsigned shift = 4; (byte & 0x80) != 0; shift += 7) {
    byte = next();
    if (byte < 0 || shift > 57) return std::nullopt;
    header.size |= static_cast<std::uint64_t>(byte & 0x7F) << shift;
  }
  if (header.type >= 1 && header.type <= 3) return header;
  if (header.type != kOfsDelta) return std::nullopt;
  byte = next();
  if (byte < 0) return std::nullopt;
  header.distance = static_cast<unsigned>(byte) & 0x7FU;
  while ((byte & 0x80) != 0) {
    byte = next();
    if (byte < 0) return std::nullopt;
    header.distance = (header.distance + 1) << 7U | (static_cast<unsigned>(byte) & 0x7FU);
  }
  return header;
}

}  // namespace vxs::store
