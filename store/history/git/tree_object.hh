// Operations on serialised Git tree objects: finding, inserting, updating and removing entries in
// place.
#pragma once

#include <cassert>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "store/history/git/object_id.hh"
#include "store/history/git/pack_builder.hh"

namespace vxs::store {

/// The three entry modes that the history uses.
enum class EntryMode : std::uint8_t {
  kFile,     ///< 100644
  kEscaped,  ///< 100755: the value is escaped or replaced by a placeholder
  kDirectory,
};

/// The editable contents of a Git object. Tracks the prefix and suffix that are unchanged since the
/// last write, so that the next version can be stored as a delta.
class ObjectBuffer {
 public:
  [[nodiscard]] const std::string& bytes() const noexcept { return bytes_; }
  [[nodiscard]] const ObjectId& id() const noexcept { return id_; }
  [[nodiscard]] const PackLocation& location() const noexcept { return location_; }
  /// Changes whenever bytes move, so that a caller can tell whether an offset is still valid.
  [[nodiscard]] std::uint64_t layout_version() const noexcept { return layout_version_; }
  /// Replaces bytes[offset, offset + size).
  void replace(std::size_t offset, std::size_t size, std::string_view replacement);
  /// Sets the contents to those of the existing object `id`, which is stored at `location`.
  void load(std::string bytes, const ObjectId& id, const PackLocation& location);
  /// Declares that the object `id` exists in the repository, so that write() does nothing if the
  /// contents hash to it. REQUIRES: nothing has been loaded or written.
  void set_known_id(const ObjectId& id) noexcept {
    assert(id_.is_null());
    id_ = id;
  }
  /// Adds the contents to `pack` unless they hash to id(). Returns true if id() changed.
  bool write(ObjectType type, PackBuilder& pack, ObjectHasher& hasher);

 private:
  void mark_clean(const ObjectId& id, const PackLocation& location) noexcept;

  std::string bytes_;
  ObjectId id_;  // null until the object is loaded or written
  PackLocation location_;
  std::uint64_t written_size_ = 0;
  std::size_t prefix_ = 0;
  std::size_t suffix_ = 0;
  std::uint64_t layout_version_ = 1;
};

/// A parsed tree entry and its byte range. `name` points into the tree.
struct TreeEntry {
  std::size_t offset = 0;
  std::size_t size = 0;
  EntryMode mode = EntryMode::kFile;
  std::string_view name;
  ObjectId id;
};

/// Parses the entry at `offset`. Returns nullopt at the end of the tree, or if the entry is
/// malformed or has an unsupported mode.
[[nodiscard]] std::optional<TreeEntry> entry_at(std::string_view tree, std::size_t offset) noexcept;
[[nodiscard]] std::optional<TreeEntry> find_entry(std::string_view tree,
                                                  std::string_view name) noexcept;
/// Calls `visit` for each entry. Returns false if an entry cannot be parsed.
template <typename Visit>
bool for_each_entry(std::string_view tree, Visit&& visit) {
  std::size_t offset = 0;
  while (const auto entry = entry_at(tree, offset)) {
    visit(*entry);
    offset += entry->size;
  }
  return offset == tree.size();
}

/// Inserts an entry in Git's sort order. The caller must ensure that the name is not already
/// present.
void insert_entry(ObjectBuffer& tree, EntryMode mode, std::string_view name, const ObjectId& id);
void append_entry(std::string& out, EntryMode mode, std::string_view name, const ObjectId& id);
void erase_entry(ObjectBuffer& tree, const TreeEntry& entry);
/// Changes an entry's mode and ID. It cannot turn a file into a directory or vice versa.
void patch_entry(ObjectBuffer& tree, const TreeEntry& entry, EntryMode mode, const ObjectId& id);

/// Git's sort order for tree entries, in which a directory name compares as if it ended with a
/// slash.
[[nodiscard]] bool comes_before(std::string_view a, bool a_is_directory, std::string_view b,
                                bool b_is_directory) noexcept;

}  // namespace vxs::store
