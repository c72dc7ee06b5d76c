#include "store/history/git/pack_builder.hh"

#include <zlib.h>

#include <algorithm>
#include <array>
#include <bit>
#include <cassert>
#include <cstring>
#include <memory>
#include <numeric>

#include "store/base/bytes.hh"
#include "store/base/crc32c.hh"
#include "store/base/varint.hh"
#include "store/history/git/distribution_sort.hh"

namespace vxs::store {
namespace {

constexpr std::size_t kStoredBlock = 65535;

// Appends delta instructions that copy base[offset, offset + size).
void append_copy(std::string& out, std::uint64_t offset, std::uint64_t size) {
  while (size > 0) {
    const std::uint64_t chunk = std::min<std::uint64_t>(size, 0xFFFF);
    const std::size_t command_pos = out.size();
    unsigned command = 0x80;
    out += '\0';
    for (unsigned i = 0; i < 4; ++i) {
      const auto byte = static_cast<unsigned char>(offset >> (8 * i));
      if (byte == 0) continue;
      command |= 1U << i;
      out += static_cast<char>(byte);
    }
    for (unsigned i = 0; i < 2; ++i) {
      const auto byte = static_cast<unsigned char>(chunk >> (8 * i));
      if (byte == 0) continue;
      command |= 0x10U << i;
      out += static_cast<char>(byte);
    }
    out[command_pos] = static_cast<char>(command);
    offset += chunk;
    size -= chunk;
  }
}

void append_insert(std::string& out, std::string_view data) {
  while (!data.empty()) {
    const std::string_view chunk = data.substr(0, 127);
    out += static_cast<char>(chunk.size());
    out += chunk;
    data.remove_prefix(chunk.size());
  }
}

// Parses an entry written by PackBuilder. The data never left this process, so it is trusted and
// needs no bounds checks.
class TrustedEntry {
 public:
  // `pack` starts at the entry, whose offset in the whole pack is `offset`.
  TrustedEntry(std::string_view pack, std::uint64_t offset) : pack_(pack) {
    auto byte = next();
    type_ = byte >> 4U & 7U;
    size_ = byte & 0xFU;
    for (unsigned shift = 4; (byte & 0x80U) != 0; shift += 7) {
      byte = next();
      size_ |= static_cast<std::uint64_t>(byte & 0x7FU) << shift;
    }
    if (type_ != kOfsDelta) return;
    byte = next();
    std::uint64_t distance = byte & 0x7FU;
    while ((byte & 0x80U) != 0) {
      byte = next();
      distance = (distance + 1) << 7U | (byte & 0x7FU);
    }
    base_ = offset - distance;
  }
  [[nodiscard]] unsigned type() const { return type_; }
  [[nodiscard]] std::uint64_t base() const { return base_; }
  // Appends the entry's data to `out`.
  void inflate(std::string& out) {
    const std::uint64_t end = out.size() + size_;
    pos_ += 2;  // zlib header
    while (out.size() < end) {
      const std::size_t low = static_cast<unsigned char>(pack_[pos_ + 1]);
      const std::size_t high = static_cast<unsigned char>(pack_[pos_ + 2]);
      const std::size_t length = low | high << 8U;
      out += pack_.substr(pos_ + 5, length);
      pos_ += 5 + length;
    }
  }

 private:
  unsigned next() { return static_cast<unsigned char>(pack_[pos_++]); }
  std::string_view pack_;
  std::size_t pos_ = 0;
  unsigned type_ = 0;
  std::uint64_t size_ = 0;
  std::uint64_t base_ = 0;
};

std::uint64_t read_varint(std::string_view& delta) {
  std::uint64_t value = 0;
  for (unsigned shift = 0;; shift += 7) {
    const auto byte = static_cast<unsigned char>(delta.front());
    delta.remove_prefix(1);
    value |= static_cast<std::uint64_t>(byte & 0x7FU) << shift;
    if ((byte & 0x80U) == 0) return value;
  }
}

void apply_trusted_delta(std::string_view base, std::string_view delta, std::string& out) {
  out.clear();
  read_varint(delta);
  out.reserve(read_varint(delta));
  while (!delta.empty()) {
    const auto command = static_cast<unsigned char>(delta.front());
    delta.remove_prefix(1);
    if ((command & 0x80U) == 0) {
      out += delta.substr(0, command);
      delta.remove_prefix(command);
      continue;
    }
    std::uint64_t offset = 0;
    std::uint64_t size = 0;
    for (unsigned i = 0; i < 7; ++i) {
      if ((command & 1U << i) == 0) continue;
      const std::uint64_t byte = static_cast<unsigned char>(delta.front());
      delta.remove_prefix(1);
      if (i < 4) {
        offset |= byte << (8 * i);
      } else {
        size |= byte << (8 * (i - 4));
      }
    }
    out += base.substr(offset, size);
  }
}

}  // namespace

void append_entry_header(std::string& out, unsigned type, std::uint64_t size) {
  auto byte = static_cast<unsigned>(type << 4U | (size & 0xFU));
  size >>= 4U;
  while (size != 0) {
    out += static_cast<char>(byte | 0x80U);
    byte = size & 0x7FU;
    size >>= 7U;
  }
  out += static_cast<char>(byte);
}

void append_delta_distance(std::string& out, std::uint64_t distance) {
  std::array<char, 10> bytes{};
  std::size_t pos = bytes.size() - 1;
  bytes[pos] = static_cast<char>(distance & 0x7FU);
  while ((distance >>= 7U) != 0) {
    --distance;
    bytes[--pos] = static_cast<char>((distance & 0x7FU) | 0x80U);
  }
  out.append(bytes.data() + pos, bytes.size() - pos);
}

void append_stored(std::string& out, std::string_view data) {
  const auto checksum = adler32_z(1, reinterpret_cast<const Bytef*>(data.data()), data.size());
  out += "\x78\x01";
  do {
    const std::string_view block = data.substr(0, kStoredBlock);
    data.remove_prefix(block.size());
    const auto length = static_cast<unsigned>(block.size());
    out += static_cast<char>(data.empty() ? 1 : 0);
    for (const unsigned value : {length, ~length}) {
      out += static_cast<char>(value & 0xFFU);
      out += static_cast<char>(value >> 8U & 0xFFU);
    }
    out += block;
  } while (!data.empty());
  append_be32(out, static_cast<std::uint32_t>(checksum));
}

void sort_by_id(std::vector<NumberedId>& ids) {
  const auto prefix = [](const NumberedId& entry) {
    std::uint64_t value = 0;
    std::memcpy(&value, entry.id.bytes.data(), sizeof value);
    return std::endian::native == std::endian::little ? __builtin_bswap64(value) : value;
  };
  distribution_sort(ids, prefix, [prefix](const NumberedId& a, const NumberedId& b) {
    if (prefix(a) != prefix(b)) return prefix(a) < prefix(b);
    return a.id == b.id ? a.number < b.number : a.id < b.id;
  });
}

std::string make_pack_index(const std::vector<PackEntry>& entries, const ObjectId& pack_checksum,
                            ObjectHasher& hasher) {
  constexpr std::uint64_t kLargeOffset = 0x80000000U;
  std::string index = "\377tOc";
  index.reserve(1100 + entries.size() * 28);
  append_be32(index, 2);
  std::array<std::uint32_t, 256> fanout{};
  for (const PackEntry& entry : entries) ++fanout[entry.id.bytes[0]];
  std::partial_sum(fanout.begin(), fanout.end(), fanout.begin());
  for (const std::uint32_t sum : fanout) append_be32(index, sum);
  std::vector<NumberedId> order(entries.size());
  for (std::uint32_t i = 0; i < entries.size(); ++i) order[i] = {entries[i].id, i};
  sort_by_id(order);
  for (const NumberedId& item : order) index += item.id.raw();
  for (const NumberedId& item : order) append_be32(index, entries[item.number].crc);
  std::uint32_t large_count = 0;
  for (const NumberedId& item : order) {
    const std::uint64_t offset = entries[item.number].offset;
    append_be32(index, static_cast<std::uint32_t>(
                           offset >= kLargeOffset ? kLargeOffset | large_count++ : offset));
  }
  for (const NumberedId& item : order) {
    const std::uint64_t offset = entries[item.number].offset;
    if (offset < kLargeOffset) continue;
    append_be64(index, offset);
  }
  index += pack_checksum.raw();
  index += hasher.digest(index).raw();
  return index;
}

const PackEntry* PackTable::find(const ObjectId& id) const noexcept {
  if (slots_.empty()) return nullptr;
  const auto mask = static_cast<std::uint32_t>(slots_.size() - 1);
  const auto hash = static_cast<std::uint32_t>(ObjectIdHash{}(id));
  for (std::uint32_t slot = hash & mask; slots_[slot] != 0; slot = (slot + 1) & mask) {
    if (((slots_[slot] ^ hash) & ~mask) != 0) continue;
    const PackEntry& entry = entries_[(slots_[slot] & mask) - 1];
    if (entry.id == id) return &entry;
  }
  return nullptr;
}

void PackTable::insert(const PackEntry& entry) {
  assert(find(entry.id) == nullptr);
  if (2 * (entries_.size() + 1) > slots_.size())
    rehash(std::max<std::size_t>(1024, slots_.size() * 2));
  entries_.push_back(entry);
  insert_slot(static_cast<std::uint32_t>(entries_.size() - 1));
}

void PackTable::insert_slot(std::uint32_t index) noexcept {
  const auto mask = static_cast<std::uint32_t>(slots_.size() - 1);
  const auto hash = static_cast<std::uint32_t>(ObjectIdHash{}(entries_[index].id));
  std::uint32_t slot = hash & mask;
  while (slots_[slot] != 0) slot = (slot + 1) & mask;
  slots_[slot] = (hash & ~mask) | (index + 1);
}

void PackTable::rehash(std::size_t slots) {
  slots_.assign(slots, 0U);
  for (std::uint32_t i = 0; i < entries_.size(); ++i) insert_slot(i);
}

void PackTable::clear() noexcept {
  constexpr std::size_t kMaxRetainedSlots = 1U << 17U;
  if (slots_.size() > kMaxRetainedSlots) {  // free the memory used by a large pack
    std::vector<PackEntry>().swap(entries_);
    std::vector<std::uint32_t>().swap(slots_);
    return;
  }
  entries_.clear();
  std::ranges::fill(slots_, 0U);
}

std::optional<PackLocation> PackBuilder::find(const ObjectId& id) const noexcept {
  const PackEntry* entry = table_.find(id);
  if (entry == nullptr) return std::nullopt;
  return PackLocation{serial_, entry->offset, entry->depth};
}

PackLocation PackBuilder::add(const ObjectId& id, ObjectType type, std::string_view data,
                              const DeltaBase* base) {
  if (const auto location = find(id)) return *location;
  std::string& pack = stream_.tail();
  const std::size_t begin = pack.size();
  PackEntry entry{id, stream_.size(), 0, 0};
  const bool as_delta = base != nullptr && base->location.serial == serial_ &&
                        base->location.depth < kMaxDeltaDepth &&
                        data.size() - base->prefix - base->suffix + 32 < data.size() / 4 * 3;
  if (as_delta) {
    entry.depth = base->location.depth + 1;
    scratch_.clear();
    append_varint(scratch_, base->size);
    append_varint(scratch_, data.size());
    append_copy(scratch_, 0, base->prefix);
    append_insert(scratch_, data.substr(base->prefix, data.size() - base->prefix - base->suffix));
    append_copy(scratch_, base->size - base->suffix, base->suffix);
    append_entry_header(pack, kOfsDelta, scratch_.size());
    append_delta_distance(pack, entry.offset - base->location.offset);
    append_stored(pack, scratch_);
  } else {
    append_entry_header(pack, static_cast<unsigned>(type), data.size());
    append_stored(pack, data);
  }
  entry.crc = crc32_ieee(std::string_view(pack).substr(begin));
  table_.insert(entry);
  stream_.spill_if_large();
  return {serial_, entry.offset, entry.depth};
}

std::optional<std::string_view> PackBuilder::entry_bytes(std::uint64_t offset,
                                                         std::string& buffer) const {
  std::size_t size = 0;
  if (!stream_.in_memory(offset)) {
    const auto next = std::ranges::upper_bound(table_.entries(), offset, {}, &PackEntry::offset);
    size = (next == table_.entries().end() ? stream_.size() : next->offset) - offset;
  }
  return stream_.read(offset, size, buffer);
}

std::optional<ObjectType> PackBuilder::read(const ObjectId& id, std::string& out) const {
  const PackEntry* found = table_.find(id);
  if (found == nullptr) return std::nullopt;
  std::string buffer;
  std::string deltas;  // concatenated, newest first
  std::array<std::size_t, kMaxDeltaDepth + 1> ends{};
  std::size_t count = 0;
  std::uint64_t offset = found->offset;
  for (;;) {
    const auto bytes = entry_bytes(offset, buffer);
    if (!bytes) return std::nullopt;
    TrustedEntry entry(*bytes, offset);
    if (entry.type() != kOfsDelta) {
      out.clear();
      entry.inflate(out);
      for (; count > 0; --count) {
        const auto delta = std::string_view(deltas).substr(0, ends[count]).substr(ends[count - 1]);
        apply_trusted_delta(out, delta, buffer);
        out.swap(buffer);
      }
      return static_cast<ObjectType>(entry.type());
    }
    entry.inflate(deltas);
    ends.at(++count) = deltas.size();
    offset = entry.base();
  }
}

Result<FinishedPack> PackBuilder::finish(ObjectHasher& hasher) {
  auto pack = VXS_TRY(stream_.finish(static_cast<std::uint32_t>(table_.size()), hasher));
  FinishedPack finished{std::move(pack), {}, table_.size()};
  finished.index = make_pack_index(table_.entries(), finished.pack.checksum, hasher);
  return finished;
}

void PackBuilder::reset() {
  stream_.reset();
  table_.clear();
  ++serial_;
}

void PackBuilder::shrink() noexcept {
  if (object_count() != 0) return;
  stream_.shrink();
  table_ = {};
  std::string().swap(scratch_);
}

}  // namespace vxs::store
