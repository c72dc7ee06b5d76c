#include "store/history/git/tree_object.hh"

#include <algorithm>

namespace vxs::store {
namespace {

constexpr std::string_view kDirectoryMode = "40000 ";
constexpr std::string_view kFileMode = "100644 ";
constexpr std::string_view kEscapedMode = "100755 ";

std::string_view mode_text(EntryMode mode) noexcept {
  switch (mode) {
    case EntryMode::kDirectory:
      return kDirectoryMode;
    case EntryMode::kEscaped:
      return kEscapedMode;
    case EntryMode::kFile:
      break;
  }
  return kFileMode;
}

}  // namespace

void ObjectBuffer::replace(std::size_t offset, std::size_t size, std::string_view replacement) {
  prefix_ = std::min(prefix_, offset);
  suffix_ = std::min(suffix_, bytes_.size() - offset - size);
  if (size != replacement.size()) ++layout_version_;
  bytes_.replace(offset, size, replacement);
}

void ObjectBuffer::mark_clean(const ObjectId& id, const PackLocation& location) noexcept {
  id_ = id;
  location_ = location;
  written_size_ = prefix_ = suffix_ = bytes_.size();
}

void ObjectBuffer::load(std::string bytes, const ObjectId& id, const PackLocation& location) {
  bytes_ = std::move(bytes);
  ++layout_version_;
  mark_clean(id, location);
}

bool ObjectBuffer::write(ObjectType type, PackBuilder& pack, ObjectHasher& hasher) {
  const ObjectId id = hasher.hash(type, bytes_);
  if (id == id_) {
    mark_clean(id, location_);
    return false;
  }
  // If nothing was replaced, the prefix and suffix both cover the whole object. They must not
  // overlap.
  const std::size_t limit = std::min<std::size_t>(bytes_.size(), written_size_);
  const std::size_t prefix = std::min(prefix_, limit);
  const DeltaBase base{location_, written_size_, prefix, std::min(suffix_, limit - prefix)};
  mark_clean(id, pack.add(id, type, bytes_, id_.is_null() ? nullptr : &base));
  return true;
}

std::optional<TreeEntry> entry_at(std::string_view tree, std::size_t offset) noexcept {
  const std::string_view rest = tree.substr(std::min(offset, tree.size()));
  TreeEntry entry;
  entry.offset = offset;
  std::size_t name_offset = kFileMode.size();
  if (rest.starts_with(kDirectoryMode)) {
    entry.mode = EntryMode::kDirectory;
    name_offset = kDirectoryMode.size();
  } else if (rest.starts_with(kEscapedMode)) {
    entry.mode = EntryMode::kEscaped;
  } else if (!rest.starts_with(kFileMode)) {
    return std::nullopt;
  }
  const std::size_t name_end = rest.find('\0', name_offset);
  if (name_end == std::string_view::npos || rest.size() - name_end < 1 + ObjectId::kSize) {
    return std::nullopt;
  }
  entry.name = rest.substr(name_offset, name_end - name_offset);
  entry.size = name_end + 1 + ObjectId::kSize;
  entry.id = ObjectId::from_raw(rest.substr(name_end + 1, ObjectId::kSize));
  return entry;
}

std::optional<TreeEntry> find_entry(std::string_view tree, std::string_view name) noexcept {
  for (std::size_t offset = 0; offset < tree.size();) {
    const std::size_t mode_size = tree[offset] == '4' ? kDirectoryMode.size() : kFileMode.size();
    const std::size_t end = tree.find('\0', offset + mode_size);
    if (end == std::string_view::npos) return std::nullopt;
    if (end - offset - mode_size == name.size() && (name.empty() || tree[end - 1] == name.back()) &&
        tree.substr(offset + mode_size, name.size()) == name) {
      return entry_at(tree, offset);
    }
    offset = end + 1 + ObjectId::kSize;
  }
  return std::nullopt;
}

bool comes_before(std::string_view a, bool a_is_directory, std::string_view b,
                  bool b_is_directory) noexcept {
  const std::size_t common = std::min(a.size(), b.size());
  // Names are short and tend to differ early, so this loop is faster than memcmp().
  for (std::size_t i = 0; i < common; ++i) {
    if (a[i] != b[i]) return static_cast<unsigned char>(a[i]) < static_cast<unsigned char>(b[i]);
  }
  const auto next = [common](std::string_view name, bool is_directory) -> unsigned {
    if (name.size() > common) return static_cast<unsigned char>(name[common]);
    return is_directory ? '/' : 0U;
  };
  return next(a, a_is_directory) < next(b, b_is_directory);
}

void append_entry(std::string& out, EntryMode mode, std::string_view name, const ObjectId& id) {
  out += mode_text(mode);
  out += name;
  out += '\0';
  out += id.raw();
}

void insert_entry(ObjectBuffer& tree, EntryMode mode, std::string_view name, const ObjectId& id) {
  const std::string_view bytes = tree.bytes();
  std::size_t offset = 0;
  while (const auto entry = entry_at(bytes, offset)) {
    if (comes_before(name, mode == EntryMode::kDirectory, entry->name,
                     entry->mode == EntryMode::kDirectory)) {
      break;
    }
    offset += entry->size;
  }
  std::string text;
  append_entry(text, mode, name, id);
  tree.replace(offset, 0, text);
}

void erase_entry(ObjectBuffer& tree, const TreeEntry& entry) {
  tree.replace(entry.offset, entry.size, {});
}

void patch_entry(ObjectBuffer& tree, const TreeEntry& entry, EntryMode mode, const ObjectId& id) {
  if (mode != entry.mode) tree.replace(entry.offset, mode_text(mode).size(), mode_text(mode));
  tree.replace(entry.offset + entry.size - ObjectId::kSize, ObjectId::kSize, id.raw());
}

}  // namespace vxs::store
