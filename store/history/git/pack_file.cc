#include "store/history/git/pack_file.hh"

#include <algorithm>

#include "store/base/bytes.hh"

namespace vxs::store {
namespace {

constexpr std::size_t kIndexFanoutStart = 8;
constexpr std::size_t kIndexIdsStart = kIndexFanoutStart + 4 * 256;

/// Verifies a file that ends with the SHA-1 of the preceding bytes. Returns the last two IDs in the
/// file, as raw bytes.
Result<std::string> verify_trailing_digest(Env& env, const std::string& path,
                                           ObjectHasher& hasher) {
  const auto file = VXS_TRY(env.open_file(path, false));
  const std::uint64_t size = VXS_TRY(file->size());
  if (size < 2 * ObjectId::kSize) return damaged("corrupt file " + path + ": it is truncated");
  const std::uint64_t end = size - ObjectId::kSize;
  std::string chunk;
  const ObjectId digest = VXS_TRY(digest_file(*file, path, end, hasher));
  VXS_TRY(file->read_at(end - ObjectId::kSize, 2 * ObjectId::kSize, chunk));
  if (!chunk.ends_with(digest.raw())) return damaged("corrupt file " + path + ": wrong checksum");
  return chunk;
}

}  // namespace

Result<void> verify_pack(Env& env, const std::string& stem, ObjectHasher& hasher) {
  const auto pack = VXS_TRY(verify_trailing_digest(env, stem + ".pack", hasher));
  const auto index = VXS_TRY(verify_trailing_digest(env, stem + ".idx", hasher));
  if (pack.ends_with(index.substr(0, ObjectId::kSize))) return {};
  return damaged("corrupt file " + stem + ".idx: it belongs to another pack");
}

Result<bool> pack_contains(Env& env, const std::string& stem, const ObjectId& id) {
  const auto file = VXS_TRY(env.open_file(stem + ".idx", false));
  std::string bytes;
  VXS_TRY(file->read_at(0, kIndexIdsStart, bytes));
  if (bytes.size() < kIndexIdsStart) return false;
  const std::size_t fanout = kIndexFanoutStart + std::size_t{4} * id.bytes[0];
  std::uint64_t low = id.bytes[0] == 0 ? 0 : be32(bytes, fanout - 4);
  std::uint64_t high = be32(bytes, fanout);
  while (low < high) {
    const std::uint64_t middle = (low + high) / 2;
    VXS_TRY(file->read_at(kIndexIdsStart + middle * ObjectId::kSize, ObjectId::kSize, bytes));
    if (bytes == id.raw()) return true;
    if (bytes < id.raw()) {
      low = middle + 1;
    } else {
      high = middle;
    }
  }
  return false;
}

Result<void> visit_packed_ids(Env& env, const std::string& stem,
                              const std::function<void(const ObjectId&)>& visit) {
  constexpr std::uint64_t kIdsPerRead = 2048;
  const auto file = VXS_TRY(env.open_file(stem + ".idx", false));
  std::string bytes;
  VXS_TRY(file->read_at(0, kIndexIdsStart, bytes));
  const std::uint64_t count = bytes.size() < kIndexIdsStart ? 0 : be32(bytes, kIndexIdsStart - 4);
  for (std::uint64_t first = 0; first < count && !bytes.empty(); first += kIdsPerRead) {
    VXS_TRY(file->read_at(kIndexIdsStart + first * ObjectId::kSize,
                          std::min(kIdsPerRead, count - first) * ObjectId::kSize, bytes));
    for (std::size_t pos = 0; pos + ObjectId::kSize <= bytes.size(); pos += ObjectId::kSize)
      visit(ObjectId::from_raw(std::string_view(bytes).substr(pos, ObjectId::kSize)));
  }
  return {};
}

Result<std::vector<PackedObject>> read_pack_order(Env& env, const std::string& stem) {
  using namespace std::string_view_literals;
  constexpr std::uint32_t kLargeOffset = 0x80000000U;
  const auto malformed = [&] { return damaged("cannot parse " + stem + ".idx"); };
  const auto file = VXS_TRY(env.open_file(stem + ".idx", false));
  const std::uint64_t size = VXS_TRY(file->size());
  std::string bytes;
  VXS_TRY(file->read_at(0, kIndexIdsStart, bytes));
  if (bytes.size() < kIndexIdsStart || !bytes.starts_with("\377tOc\0\0\0\2"sv)) return malformed();
  const std::size_t count = be32(bytes, kIndexIdsStart - 4);
  // The IDs and their CRCs precede the two tables of offsets, and two checksums follow them.
  const std::uint64_t tables = kIndexIdsStart + count * (ObjectId::kSize + 4);
  if (size < tables + 4 * count + 2 * ObjectId::kSize) return malformed();
  VXS_TRY(file->read_at(tables, size - tables - 2 * ObjectId::kSize, bytes));
  if (bytes.size() < 4 * count) return malformed();
  std::vector<PackedObject> objects(count);
  for (std::size_t i = 0; i < count; ++i) {
    objects[i] = {be32(bytes, 4 * i), static_cast<std::uint32_t>(i)};
    if (objects[i].offset < kLargeOffset) continue;
    const std::size_t large = 4 * count + 8 * (objects[i].offset - kLargeOffset);
    if (large + 8 > bytes.size()) return malformed();
    objects[i].offset = be64(bytes, large);
  }
  std::ranges::sort(objects, {}, &PackedObject::offset);
  return objects;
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
