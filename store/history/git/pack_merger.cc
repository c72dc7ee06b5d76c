#include "store/history/git/pack_merger.hh"

#include <zlib.h>

#include <algorithm>
#include <bit>
#include <cerrno>
#include <numeric>

#include "store/base/bytes.hh"
#include "store/base/crc32c.hh"
#include "store/base/result.hh"
#include "store/history/git/distribution_sort.hh"
#include "store/history/git/pack_file.hh"

namespace vxs::store {
namespace {

constexpr std::size_t kHeaderSize = 12;
constexpr std::size_t kTrailerSize = 20;
constexpr std::size_t kWindowSize = 64U << 10U;
/// An entry has at least a header byte and an empty zlib stream.
constexpr std::size_t kMinEntrySize = 9;
/// Larger offsets need another table in the index. Packs of that size are never merged.
constexpr std::uint32_t kMaxMergedOffset = 0x7FFFFFFFU;
constexpr std::string_view kIndexMagic{"\377tOc\0\0\0\2", 8};
constexpr std::uint64_t kIndexHeaderSize = kIndexMagic.size() + 4 * 256;
constexpr std::uint64_t kIndexEntrySize = ObjectId::kSize + 4 + 4;
constexpr std::size_t kIdsPerSlice = 4096;
constexpr std::uint8_t kDuplicate = 0xFF;
static_assert(PackMerger::kMaxMergedDepth < kDuplicate);
/// Commits are compressed if they come from a pack below this size. That saves a tenth of a quiet
/// host's history. A busy host writes larger packs, and has no CPU time to spare.
constexpr std::uint64_t kMaxCompressedInputBytes = 64U << 10U;

/// Appends `entry` in compressed form, if it is a single stored block and that makes it smaller.
void append_if_compressible(std::string& out, std::string_view entry, const EntryHeader& header) {
  constexpr std::size_t kStoredPrefix = 7, kStoredSuffix = 4;
  constexpr int kWindowBits = 10, kMemoryLevel = 3;  // Larger tables are slower to initialise.
  std::string stored(entry.substr(header.length));
  if (!stored.starts_with("\x78\x01\x01") ||
      stored.size() != kStoredPrefix + header.size + kStoredSuffix)
    return;
  z_stream stream{};
  if (deflateInit2(&stream, Z_BEST_SPEED, Z_DEFLATED, kWindowBits, kMemoryLevel,
                   Z_DEFAULT_STRATEGY) != Z_OK)
    return;
  std::string compressed(header.size, '\0');
  stream.next_in = reinterpret_cast<Bytef*>(stored.data() + kStoredPrefix);
  stream.next_out = reinterpret_cast<Bytef*>(compressed.data());
  stream.avail_in = stream.avail_out = static_cast<uInt>(header.size);
  const bool is_smaller = deflate(&stream, Z_FINISH) == Z_STREAM_END;
  compressed.resize(stream.total_out);
  deflateEnd(&stream);
  if (is_smaller) out.append(entry.substr(0, header.length)).append(compressed);
}

}  // namespace

PackMerger::PackMerger(ObjectStore& objects, PackSpool spool, const std::vector<std::string>& stems)
    : store_(objects), env_(*spool.env), out_(std::move(spool)) {
  inputs_.reserve(stems.size());
  for (const std::string& stem : stems) inputs_.push_back({.stem = stem});
}

tl::unexpected<Error> PackMerger::corrupt(std::string_view problem) const {
  const std::string& stem = inputs_[last_input_].stem;
  return damaged("cannot compact " + stem.substr(stem.rfind('/') + 1) + ": " +
                 std::string(problem));
}

Result<std::unique_ptr<EnvFile>> PackMerger::open(std::size_t input, std::string_view suffix) {
  last_input_ = input;
  auto file = env_.open_file(inputs_[input].stem + std::string(suffix), false);
  if (file || file.error().code != ENOENT) return file;
  return corrupt("incomplete pack: " + file.error().message);
}

Result<std::string> PackMerger::read_index(std::size_t input, std::uint64_t offset,
                                           std::size_t size) {
  const auto file = VXS_TRY(open(input, ".idx"));
  // The size may come from a corrupt header, so check it before allocating.
  const std::uint64_t file_size = VXS_TRY(file->size());
  std::string bytes;
  if (offset + size + 2 * ObjectId::kSize <= file_size) VXS_TRY(file->read_at(offset, size, bytes));
  if (bytes.size() != size) return corrupt("corrupt pack index");
  return bytes;
}

Result<ObjectId> PackMerger::read_id(std::uint32_t number) {
  const std::size_t input = opened_inputs_ - 1;
  const std::uint64_t position = number - inputs_[input].first;
  const auto raw =
      VXS_TRY(read_index(input, kIndexHeaderSize + position * ObjectId::kSize, ObjectId::kSize));
  return ObjectId::from_raw(raw);
}

Result<void> PackMerger::for_each_slice(const SliceVisitor& visit) {
  const std::size_t step =
      256 / std::min<std::size_t>(256, std::bit_ceil(objects_.size() / kIdsPerSlice + 1));
  std::vector<NumberedId> ids;
  for (std::size_t low = 0; low < 256; low += step) {
    ids.clear();
    for (std::size_t i = 0; i < inputs_.size(); ++i) {
      const Input& input = inputs_[i];
      const std::uint64_t begin = input.fanout[low];
      const std::size_t count = input.fanout[low + step] - input.fanout[low];
      const auto bytes = VXS_TRY(
          read_index(i, kIndexHeaderSize + begin * ObjectId::kSize, count * ObjectId::kSize));
      const std::size_t start = ids.size();
      ids.resize(start + count);
      for (std::size_t k = 0; k < count; ++k) {
        const auto id = ObjectId::from_raw({bytes.data() + k * ObjectId::kSize, ObjectId::kSize});
        if (id.bytes[0] < low || id.bytes[0] >= low + step) return corrupt("corrupt pack index");
        ids[start + k] = {id, static_cast<std::uint32_t>(input.first + begin + k)};
      }
    }
    sort_by_id(ids);
    VXS_TRY(visit(ids));
  }
  return {};
}

Result<void> PackMerger::find_duplicates() {
  std::uint32_t total = 0;
  for (std::size_t i = 0; i < inputs_.size(); ++i) {
    Input& input = inputs_[i];
    const auto header = VXS_TRY(read_index(i, 0, kIndexHeaderSize));
    for (std::size_t byte = 0; byte < 256; ++byte) {
      input.fanout[byte + 1] = be32(header, kIndexMagic.size() + 4 * byte);
    }
    if (!header.starts_with(kIndexMagic) || !std::ranges::is_sorted(input.fanout) ||
        input.count() > kMaxMergedOffset - total) {
      return corrupt("corrupt pack or unknown format");
    }
    // Check that the file is as long as its header claims.
    VXS_TRY(read_index(i, kIndexHeaderSize + input.count() * kIndexEntrySize - 1, 1));
    input.first = total;
    total += input.count();
  }
  objects_.resize(total);
  depths_.resize(total);
  return for_each_slice([this](std::span<const NumberedId> ids) -> Result<void> {
    const NumberedId* original = nullptr;
    for (const NumberedId& entry : ids) {
      if (original != nullptr && original->id == entry.id) {
        objects_[entry.number].offset = original->number;
        depths_[entry.number] = kDuplicate;
      } else {
        original = &entry;
        ++unique_count_;
      }
    }
    return {};
  });
}

Result<void> PackMerger::open_next_input() {
  const std::size_t index = opened_inputs_++;
  const Input& input = inputs_[index];
  const std::size_t count = input.count();
  {
    const auto tables = VXS_TRY(
        read_index(index, kIndexHeaderSize + std::uint64_t{count} * ObjectId::kSize, 8 * count));
    sources_.resize(count);
    for (std::uint32_t i = 0; i < count; ++i) {
      objects_[input.first + i].crc = be32(tables, std::size_t{4} * i);
      sources_[i] = {be32(tables, 4 * (count + i)), input.first + i};
    }
  }
  distribution_sort(
      sources_, [](const Source& source) { return source.offset; },
      [](const Source& a, const Source& b) { return a.offset < b.offset; });
  next_source_ = 0;
  window_.clear();
  pack_ = VXS_TRY(open(index, ".pack"));
  const auto size = VXS_TRY(pack_->size());
  const auto head = VXS_TRY(read(0, kHeaderSize));
  if (size < kHeaderSize + kTrailerSize || size > kMaxMergedOffset || !head.starts_with("PACK")) {
    return corrupt("corrupt pack or unknown format");
  }
  pack_end_ = size - kTrailerSize;
  return {};
}

Result<std::string_view> PackMerger::read(std::uint64_t offset, std::uint64_t size) {
  if (offset < window_offset_ || offset + size > window_offset_ + window_.size()) {
    const auto read_size = static_cast<std::size_t>(std::max<std::uint64_t>(size, kWindowSize));
    window_offset_ = offset;
    VXS_TRY(pack_->read_at(offset, read_size, window_));
  }
  return std::string_view(window_).substr(offset - window_offset_, size);
}

Result<bool> PackMerger::copy(std::uint64_t& budget) {
  if (opened_inputs_ == 0) VXS_TRY(find_duplicates());
  for (;;) {
    for (; next_source_ < sources_.size(); ++next_source_) {
      if (budget == 0) return false;
      const Source& source = sources_[next_source_];
      const std::uint64_t end =
          next_source_ + 1 < sources_.size() ? sources_[next_source_ + 1].offset : pack_end_;
      if (end > pack_end_ || source.offset >= end) return corrupt("corrupt pack index");
      const auto bytes = VXS_TRY(read(source.offset, end - source.offset));
      VXS_TRY(copy_entry(source, bytes));
      budget -= std::min<std::uint64_t>(budget, bytes.size());
    }
    if (opened_inputs_ == inputs_.size()) return true;
    VXS_TRY(open_next_input());
  }
}

Result<std::uint32_t> PackMerger::find_base(std::uint64_t distance) {
  const std::uint64_t offset = sources_[next_source_].offset - distance;
  const auto candidates =
      std::span(sources_)
          .first(next_source_)
          .last(std::min<std::uint64_t>(next_source_, distance / kMinEntrySize));
  const auto base = std::ranges::lower_bound(candidates, offset, {}, &Source::offset);
  if (base == candidates.end() || base->offset != offset) return corrupt("a delta has no base");
  const std::uint32_t number =
      depths_[base->number] == kDuplicate ? objects_[base->number].offset : base->number;
  // The original of a duplicate is in an earlier input, unless an index lists an ID twice.
  if (objects_[number].offset == 0) return corrupt("a delta precedes its base");
  return number;
}

Result<void> PackMerger::copy_entry(const Source& source, std::string_view bytes) {
  Object& object = objects_[source.number];
  const auto header = parse_entry_header(bytes);
  if (!header || crc32_ieee(bytes) != object.crc) {
    const auto id = VXS_TRY(read_id(source.number));
    return corrupt("object " + id.hex() + " is corrupt or was not written by vxenstored");
  }
  if (depths_[source.number] == kDuplicate) return {};
  if (out_.size() > kMaxMergedOffset) return corrupt("the merged pack is too large");
  const auto offset = static_cast<std::uint32_t>(out_.size());
  std::string& out = out_.tail();
  const std::size_t begin = out.size();
  if (header->type == kOfsDelta) {
    const std::uint32_t base = VXS_TRY(find_base(header->distance));
    const std::uint64_t distance = offset - objects_[base].offset;
    if (depths_[base] >= kMaxMergedDepth) {
      const auto id = VXS_TRY(read_id(source.number));
      std::string data;
      const auto type = VXS_TRY(store_.read_any(id, data));
      append_entry_header(out, static_cast<unsigned>(type), data.size());
      append_stored(out, data);
    } else {
      depths_[source.number] = static_cast<std::uint8_t>(depths_[base] + 1);
      if (distance != header->distance) {
        append_entry_header(out, kOfsDelta, header->size);
        append_delta_distance(out, distance);
        out += bytes.substr(header->length);
      }
    }
  } else if (header->type == static_cast<unsigned>(ObjectType::kCommit) &&
             pack_end_ < kMaxCompressedInputBytes) {
    append_if_compressible(out, bytes, *header);
  }
  if (out.size() == begin) {
    out += bytes;
  } else {
    object.crc = crc32_ieee(std::string_view(out).substr(begin));
  }
  object.offset = offset;
  out_.spill_if_large();
  return out_.failure() ? tl::unexpected(*out_.failure()) : Result<void>{};
}

Result<FinishedPack> PackMerger::finish() {
  pack_.reset();
  decltype(sources_)().swap(sources_);
  auto pack = VXS_TRY(out_.finish(unique_count_, store_.hasher()));
  FinishedPack finished{.pack = std::move(pack), .index = {}, .objects = unique_count_};
  finished.write_index = [this, checksum = finished.pack.checksum](EnvFile& file) {
    return write_index(file, checksum);
  };
  return finished;
}

Result<void> PackMerger::write_index(EnvFile& file, const ObjectId& pack_checksum) {
  const std::uint64_t crcs_offset =
      kIndexHeaderSize + std::uint64_t{unique_count_} * ObjectId::kSize;
  const std::uint64_t offsets_offset = crcs_offset + std::uint64_t{unique_count_} * 4;
  const std::uint64_t end = kIndexHeaderSize + unique_count_ * kIndexEntrySize + ObjectId::kSize;
  VXS_TRY(file.preallocate(end + ObjectId::kSize));
  std::array<std::uint32_t, 256> fanout{};
  std::uint64_t written = 0;
  const auto write_slice = [&](std::span<const NumberedId> slice) -> Result<void> {
    std::string ids, crcs, offsets;
    for (const NumberedId& entry : slice) {
      if (depths_[entry.number] == kDuplicate) continue;
      ++fanout[entry.id.bytes[0]];
      ids += entry.id.raw();
      append_be32(crcs, objects_[entry.number].crc);
      append_be32(offsets, objects_[entry.number].offset);
    }
    VXS_TRY(file.write_at(kIndexHeaderSize + written * ObjectId::kSize, ids));
    VXS_TRY(file.write_at(crcs_offset + written * 4, crcs));
    VXS_TRY(file.write_at(offsets_offset + written * 4, offsets));
    written += crcs.size() / 4;
    return {};
  };
  VXS_TRY(for_each_slice(write_slice));
  std::string header(kIndexMagic);
  std::partial_sum(fanout.begin(), fanout.end(), fanout.begin());
  for (const std::uint32_t sum : fanout) append_be32(header, sum);
  VXS_TRY(file.write_at(0, header));
  VXS_TRY(file.write_at(end - ObjectId::kSize, pack_checksum.raw()));
  const auto checksum = VXS_TRY(digest_file(file, "the merged pack index", end, store_.hasher()));
  return file.write_at(end, checksum.raw());
}

}  // namespace vxs::store
