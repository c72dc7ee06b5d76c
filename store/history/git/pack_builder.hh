// Builds Git packs and their indexes (both version 2, see gitformat-pack(5)). This is 10 to 1000
// times faster than using libgit2. The tests validate the output with git fsck and libgit2's
// indexer.
#pragma once

#include <cassert>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "store/base/result.hh"
#include "store/history/git/object_id.hh"
#include "store/history/git/pack_stream.hh"

namespace vxs::store {

/// The OFS_DELTA entry type: a delta whose base is identified by its distance within the pack.
inline constexpr unsigned kOfsDelta = 6;

/// Maximum length of a delta chain in a newly built pack.
inline constexpr std::uint32_t kMaxDeltaDepth = 32;

/// The location of an object in an open pack. Serial 0 means that it is not in any open pack.
struct PackLocation {
  std::uint64_t serial = 0;  ///< identifies the pack; see PackBuilder::serial()
  std::uint64_t offset = 0;
  std::uint32_t depth = 0;  ///< length of the object's delta chain
};

/// The size of one entry in the file of a pack index.
inline constexpr std::uint64_t kIndexBytesPerObject = 28;

/// One entry of a pack index.
struct PackEntry {
  ObjectId id;
  std::uint64_t offset = 0;
  std::uint32_t crc = 0;  ///< CRC-32 of the entry's bytes in the pack
  std::uint32_t depth = 0;
};

struct NumberedId {
  ObjectId id;
  std::uint32_t number = 0;
};
/// Sorts by ID, and equal IDs by number.
void sort_by_id(std::vector<NumberedId>& ids);

/// Appends a pack entry header: the type code and the uncompressed size.
void append_entry_header(std::string& out, unsigned type, std::uint64_t size);
/// Appends the distance from an OFS_DELTA entry to its base.
void append_delta_distance(std::string& out, std::uint64_t distance);
/// Appends `data` as a zlib stream of stored (uncompressed) blocks.
void append_stored(std::string& out, std::string_view data);
/// Returns the contents of a pack's index file (version 2).
[[nodiscard]] std::string make_pack_index(const std::vector<PackEntry>& entries,
                                          const ObjectId& pack_checksum, ObjectHasher& hasher);

/// A hash table of pack entries, keyed by object ID. Uses open addressing to avoid an allocation
/// per entry.
class PackTable {
 public:
  [[nodiscard]] const PackEntry* find(const ObjectId& id) const noexcept;
  /// REQUIRES: find(entry.id) == nullptr.
  void insert(const PackEntry& entry);
  /// The entries in insertion order, which is also offset order.
  [[nodiscard]] const std::vector<PackEntry>& entries() const noexcept { return entries_; }
  [[nodiscard]] std::size_t size() const noexcept { return entries_.size(); }
  void clear() noexcept;

 private:
  void rehash(std::size_t slots);
  void insert_slot(std::uint32_t index) noexcept;
  std::vector<PackEntry> entries_;
  // The number of slots is a power of two, and at most half are in use. The low bits of a slot hold
  // an index into entries_, plus 1. The high bits come from the ID's hash, so a lookup can skip
  // other IDs without a cache miss.
  std::vector<std::uint32_t> slots_;
};

/// Describes what a new object has in common with an earlier version in the same pack.
struct DeltaBase {
  PackLocation location;
  std::uint64_t size = 0;  ///< size of the base object
  std::size_t prefix = 0;  ///< length of the common prefix
  std::size_t suffix = 0;  ///< length of the common suffix; never overlaps the prefix
};

/// A pack ready to be published.
struct FinishedPack {
  PackStream::Finished pack;
  std::string index;
  std::size_t objects = 0;
  /// If set, it replaces `index`: it allocates an empty file's blocks and writes the index to it.
  std::function<Result<void>(EnvFile&)> write_index{};
};

/// Accumulates objects in the open pack. Not thread-safe.
class PackBuilder {
 public:
  PackBuilder() = default;

  /// Makes the builder spill large packs to a file. REQUIRES: object_count() == 0.
  void spool_to(PackSpool spool) {
    assert(object_count() == 0);
    stream_ = PackStream(std::move(spool));
  }
  /// The error from writing the spool file, if any. Callers that add many objects should check it
  /// periodically and stop.
  [[nodiscard]] const std::optional<Error>& failure() const noexcept { return stream_.failure(); }

  /// The serial number of the open pack. Starts at 1 and is incremented by reset().
  [[nodiscard]] std::uint64_t serial() const noexcept { return serial_; }
  [[nodiscard]] std::size_t object_count() const noexcept { return table_.size(); }
  [[nodiscard]] std::uint64_t bytes() const noexcept { return stream_.size(); }

  /// Returns the location of an object, or nullopt if it is not in this pack.
  [[nodiscard]] std::optional<PackLocation> find(const ObjectId& id) const noexcept;
  /// Adds an object unless it is already in the pack. Stores it as a delta if `base` is in this
  /// pack and the delta is sufficiently smaller.
  PackLocation add(const ObjectId& id, ObjectType type, std::string_view data,
                   const DeltaBase* base = nullptr);
  /// Reads an object into `out` and returns its type, or nullopt if it is not in this pack or the
  /// spool file cannot be read.
  [[nodiscard]] std::optional<ObjectType> read(const ObjectId& id, std::string& out) const;

  /// Returns the pack and its index. The pack's bytes are valid until add() or reset(). The builder
  /// keeps its contents, so a failed write can be retried. Error: kIo.
  [[nodiscard]] Result<FinishedPack> finish(ObjectHasher& hasher);
  /// Starts a new, empty pack.
  void reset();
  /// Frees the buffers left over from earlier packs. Does nothing unless the open pack is empty.
  void shrink() noexcept;

 private:
  // Returns the bytes of the entry at `offset`, possibly followed by those of later entries.
  [[nodiscard]] std::optional<std::string_view> entry_bytes(std::uint64_t offset,
                                                            std::string& buffer) const;

  PackStream stream_;
  PackTable table_;
  std::uint64_t serial_ = 1;
  std::string scratch_;
};

}  // namespace vxs::store
