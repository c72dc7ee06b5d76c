#include "store/history/git/pack_merger.hh"

#include <algorithm>

#include "store/base/crc32c.hh"
#include "store/base/result.hh"
#include "store/history/git/pack_file.hh"

namespace vxs::store {
namespace {

constexpr std::size_t kHeaderSize = 12;
constexpr std::size_t kTrailerSize = 20;
constexpr std::size_t kWindowSize = 256U << 10U;

}  // namespace

PackMerger::PackMerger(ObjectStore& objects, PackSpool spool)
    : objects_(objects), out_(std::move(spool)) {}

Result<std::string_view> PackMerger::read(std::uint64_t offset, std::uint64_t size) {
  if (offset < window_offset_ || offset + size > window_offset_ + window_.size()) {
    const auto read_size = static_cast<std::size_t>(std::max<std::uint64_t>(size, kWindowSize));
    window_offset_ = offset;
    VXS_TRY(source_.pack->read_at(offset, read_size, window_));
  }
  return std::string_view(window_).substr(offset - window_offset_, size);
}

Result<void> PackMerger::begin(std::string name, std::unique_ptr<EnvFile> pack,
                               std::string_view index) {
  window_.clear();
  const auto length = VXS_TRY(pack->size());
  auto entries = parse_pack_index(index);
  if (!entries || length < kHeaderSize + kTrailerSize) {
    return damaged("cannot compact " + name + ": corrupt pack or unknown format");
  }
  source_ = {std::move(name), std::move(pack), *std::move(entries), 0, length - kTrailerSize};
  const auto head = VXS_TRY(read(0, kHeaderSize));
  if (head.starts_with("PACK")) return {};
  return damaged("cannot compact " + source_.name + ": corrupt pack or unknown format");
}

Result<bool> PackMerger::copy(std::uint64_t& budget) {
  const std::vector<PackEntry>& entries = source_.entries;
  for (; source_.next < entries.size(); ++source_.next) {
    if (budget == 0) return false;
    const PackEntry& entry = entries[source_.next];
    const std::uint64_t end =
        source_.next + 1 < entries.size() ? entries[source_.next + 1].offset : source_.end;
    if (end > source_.end || entry.offset >= end) {
      return damaged("cannot compact " + source_.name + ": corrupt pack index");
    }
    const auto bytes = VXS_TRY(read(entry.offset, end - entry.offset));
    VXS_TRY(copy_entry(entry, bytes));
    budget -= std::min<std::uint64_t>(budget, bytes.size());
  }
  return true;
}

Result<void> PackMerger::copy_entry(const PackEntry& entry, std::string_view bytes) {
  const auto header = parse_entry_header(bytes);
  if (!header || crc32_ieee(bytes) != entry.crc) {
    return damaged("cannot compact " + source_.name + ": object " + entry.id.hex() +
                   " is corrupt or was not written by vxenstored");
  }
  if (table_.find(entry.id) != nullptr) return {};
  if (header->type != kOfsDelta) {
    table_.insert({entry.id, out_.size(), entry.crc, 0});
    out_.tail() += bytes;
  } else {
    const auto source_base = std::ranges::lower_bound(
        source_.entries, entry.offset - header->distance, {}, &PackEntry::offset);
    if (header->distance > entry.offset || source_base == source_.entries.end() ||
        source_base->offset != entry.offset - header->distance) {
      return damaged("cannot compact " + source_.name + ": object " + entry.id.hex() +
                     " has no delta base");
    }
    // A delta's base precedes the delta in its pack, so the base has already been copied, either
    // from this pack or from an earlier input pack.
    const PackEntry* base = table_.find(source_base->id);
    if (base == nullptr)
      return damaged("cannot compact " + source_.name + ": a delta precedes its base");
    const auto copied =
        VXS_TRY(base->depth >= kMaxMergedDepth ? write_full_object(entry)
                                               : copy_delta(entry, bytes, header->distance,
                                                            header->length, header->size, *base));
    table_.insert(copied);
  }
  out_.spill_if_large();
  return out_.failure() ? tl::unexpected(*out_.failure()) : Result<void>{};
}

Result<void> PackMerger::sync() {
  VXS_TRY(out_.sync());
  return {};
}

Result<PackEntry> PackMerger::copy_delta(const PackEntry& entry, std::string_view bytes,
                                         std::uint64_t distance, std::size_t header_length,
                                         std::uint64_t size, const PackEntry& base) {
  PackEntry copied{entry.id, out_.size(), entry.crc, base.depth + 1};
  if (copied.offset - base.offset == distance) {
    out_.tail() += bytes;
    return copied;
  }
  std::string& out = out_.tail();
  const std::size_t begin = out.size();
  append_entry_header(out, kOfsDelta, size);
  append_delta_distance(out, copied.offset - base.offset);
  out += bytes.substr(header_length);
  copied.crc = crc32_ieee(std::string_view(out).substr(begin));
  return copied;
}

Result<PackEntry> PackMerger::write_full_object(const PackEntry& entry) {
  std::string data;
  const auto type = VXS_TRY(objects_.read_any(entry.id, data));
  PackEntry copied{entry.id, out_.size(), 0, 0};
  std::string& out = out_.tail();
  const std::size_t begin = out.size();
  append_entry_header(out, static_cast<unsigned>(type), data.size());
  append_stored(out, data);
  copied.crc = crc32_ieee(std::string_view(out).substr(begin));
  return copied;
}

Result<FinishedPack> PackMerger::finish() {
  source_ = {};
  auto pack = VXS_TRY(out_.finish(static_cast<std::uint32_t>(table_.size()), objects_.hasher()));
  FinishedPack finished{std::move(pack), {}, table_.size()};
  finished.index = make_pack_index(table_.entries(), finished.pack.checksum, objects_.hasher());
  return finished;
}

}  // namespace vxs::store
