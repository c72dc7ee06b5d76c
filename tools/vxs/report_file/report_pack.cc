#include "tools/vxs/report_file/report_pack.hh"

#include <zlib.h>

#include <algorithm>
#include <map>
#include <optional>
#include <unordered_map>
#include <vector>

#include "store/history/git/pack_builder.hh"
#include "store/history/git/tree_object.hh"

namespace vxs::tools {
namespace {

constexpr std::size_t kPackHeaderBytes = 12;
constexpr std::size_t kMaxPackedObjectBytes = std::size_t{4} << 20U;
constexpr std::size_t kMaxPackedTreeBytes = std::size_t{128} << 20U;
constexpr std::size_t kMaxExpandedPackBytes = std::size_t{768} << 20U;
constexpr std::size_t kPackedObjectOverhead = 256;
constexpr std::size_t kMaxPackedTreeDepth = 2048;

/// Returns 0 at the end of `bytes`, which ends every variable-length number.
std::uint64_t take_pack_byte(std::string_view& bytes) {
  if (bytes.empty()) return 0;
  const auto byte = static_cast<unsigned char>(bytes.front());
  bytes.remove_prefix(1);
  return byte;
}

/// The result is too large for any object if the encoding has more than five bytes.
std::uint64_t take_pack_size(std::string_view& bytes) {
  std::uint64_t size = 0;
  for (unsigned shift = 0; shift < 35; shift += 7) {
    const std::uint64_t byte = take_pack_byte(bytes);
    size |= (byte & 0x7fU) << shift;
    if (byte < 0x80) return size;
  }
  return kMaxExpandedPackBytes;
}

std::uint64_t take_base_distance(std::string_view& bytes) {
  std::uint64_t byte = take_pack_byte(bytes), distance = byte & 0x7fU;
  while (byte >= 0x80 && distance < kMaxReportPackBytes) {
    byte = take_pack_byte(bytes);
    distance = ((distance + 1) << 7U) | (byte & 0x7fU);
  }
  return distance;
}

std::optional<std::string> take_zlib_stream(std::string_view& bytes, std::uint64_t size) {
  z_stream stream{};
  if (size > kMaxPackedObjectBytes) return std::nullopt;
  std::string data(size, '\0');
  if (inflateInit(&stream) != Z_OK) return std::nullopt;
  stream.next_in = reinterpret_cast<Bytef*>(const_cast<char*>(bytes.data()));
  stream.avail_in = static_cast<uInt>(bytes.size());
  stream.next_out = reinterpret_cast<Bytef*>(data.data());
  stream.avail_out = static_cast<uInt>(size);
  const bool is_complete = inflate(&stream, Z_FINISH) == Z_STREAM_END && stream.avail_out == 0;
  bytes.remove_prefix(stream.total_in);
  inflateEnd(&stream);
  return is_complete ? std::optional(std::move(data)) : std::nullopt;
}

/// See "Deltified representation" in gitformat-pack(5).
std::optional<std::string> expand_delta(std::string_view base, std::string_view delta) {
  if (take_pack_size(delta) != base.size()) return std::nullopt;
  const std::uint64_t size = take_pack_size(delta);
  if (size > kMaxPackedObjectBytes) return std::nullopt;
  std::string data;
  data.reserve(size);
  while (!delta.empty() && data.size() <= size) {
    const std::uint64_t instruction = take_pack_byte(delta);
    if (instruction < 0x80) {
      if (instruction == 0 || instruction > delta.size()) return std::nullopt;
      data += delta.substr(0, instruction);
      delta.remove_prefix(instruction);
      continue;
    }
    std::uint64_t operands = 0;
    for (unsigned i = 0; i < 7; ++i) {
      if (((instruction >> i) & 1U) != 0) operands |= take_pack_byte(delta) << (8 * i);
    }
    const std::uint64_t offset = operands & 0xffffffffU;
    const std::uint64_t length = operands == offset ? 0x10000 : operands >> 32U;
    if (offset + length > base.size()) return std::nullopt;
    data += base.substr(offset, length);
  }
  return data.size() == size ? std::optional(std::move(data)) : std::nullopt;
}

/// The key is the pack's checksum, which depends on all objects, so a sender cannot choose IDs that
/// collide.
struct KeyedIdHash {
  std::uint64_t key = 0;
  std::size_t operator()(const store::ObjectId& id) const noexcept {
    const std::uint64_t mixed = (store::ObjectIdHash()(id) ^ key) * 0x9e3779b97f4a7c15U;
    return static_cast<std::size_t>(mixed ^ (mixed >> 32U));
  }
};

class ReportPackIndexer {
 public:
  explicit ReportPackIndexer(const store::ObjectId& checksum)
      : extents_(0, KeyedIdHash{store::ObjectIdHash()(checksum)}) {}

  /// Consumes the entry at the start of `rest`. Returns false if it is unacceptable.
  bool add(std::string_view& rest, std::uint64_t offset) {
    const char* const start = rest.data();
    auto object = take_object(rest, offset);
    if (!object) return false;
    total_bytes_ += object->data.size() + kPackedObjectOverhead;
    const store::ObjectId id = hasher_.hash(object->type, object->data);
    if (total_bytes_ > kMaxExpandedPackBytes || !measure(id, *object)) return false;
    const auto crc =
        crc32(0, reinterpret_cast<const Bytef*>(start), static_cast<uInt>(rest.data() - start));
    entries_.push_back({id, offset, static_cast<std::uint32_t>(crc)});
    objects_.emplace(offset, *std::move(object));
    return true;
  }

  std::string finish(const store::ObjectId& checksum) {
    return store::make_pack_index(entries_, checksum, hasher_);
  }

 private:
  struct Object {
    store::ObjectType type;
    std::string data;
    std::uint32_t delta_depth = 0;
  };
  /// An object with all its descendants, each counted as often as it occurs.
  struct Extent {
    std::size_t bytes = 0, depth = 0;
  };

  std::optional<Object> take_object(std::string_view& rest, std::uint64_t offset) {
    const std::uint64_t first = take_pack_byte(rest), type = (first >> 4U) & 7U;
    const std::uint64_t size = (first & 15U) | (first < 0x80 ? 0 : take_pack_size(rest) << 4U);
    const auto base = type == store::kOfsDelta ? objects_.find(offset - take_base_distance(rest))
                                               : objects_.end();
    auto data = take_zlib_stream(rest, size);
    if (!data) return std::nullopt;
    if (type >= 1 && type <= 3)
      return Object{static_cast<store::ObjectType>(type), *std::move(data)};
    if (base == objects_.end() || base->second.delta_depth > store::kMaxDeltaDepth)
      return std::nullopt;
    total_bytes_ += size;
    data = expand_delta(base->second.data, *data);
    if (!data) return std::nullopt;
    return Object{base->second.type, *std::move(data), base->second.delta_depth + 1};
  }

  bool measure(const store::ObjectId& id, const Object& object) {
    Extent extent{.bytes = object.data.size()};
    const auto add_entry = [&](const store::TreeEntry& entry) {
      const auto child = extents_.find(entry.id);
      const Extent below = child == extents_.end() ? Extent{kMaxPackedTreeBytes} : child->second;
      extent = {extent.bytes + below.bytes, std::max(extent.depth, below.depth + 1)};
    };
    if (object.type == store::ObjectType::kTree && !store::for_each_entry(object.data, add_entry))
      return false;
    return extent.bytes <= kMaxPackedTreeBytes && extent.depth <= kMaxPackedTreeDepth &&
           extents_.emplace(id, extent).second;
  }

  store::ObjectHasher hasher_;
  std::map<std::uint64_t, Object> objects_;  ///< By offset.
  std::unordered_map<store::ObjectId, Extent, KeyedIdHash> extents_;
  std::vector<store::PackEntry> entries_;
  std::size_t total_bytes_ = 0;
};

}  // namespace

Result<std::string> index_report_pack(std::string_view pack) {
  const auto failure = [] { return damaged("its history is damaged or too large"); };
  if (pack.size() < kPackHeaderBytes + store::ObjectId::kSize || pack.size() > kMaxReportPackBytes)
    return failure();
  const std::string_view body = pack.substr(0, pack.size() - store::ObjectId::kSize);
  const store::ObjectId checksum = store::ObjectHasher().digest(body);
  if (!pack.ends_with(checksum.raw())) return failure();
  ReportPackIndexer indexer(checksum);
  for (std::string_view rest = body.substr(kPackHeaderBytes); !rest.empty();) {
    if (!indexer.add(rest, body.size() - rest.size())) return failure();
  }
  return indexer.finish(checksum);
}

}  // namespace vxs::tools
