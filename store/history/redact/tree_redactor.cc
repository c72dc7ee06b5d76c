#include "store/history/redact/tree_redactor.hh"

#include "protocol/escape.hh"
#include "store/base/result.hh"
#include "store/history/format/git_path.hh"
#include "store/history/format/meta_file.hh"
#include "store/history/git/tree_copy.hh"
#include "store/history/git/tree_object.hh"

namespace vxs::store {
namespace {

constexpr std::string_view kMetaFile = ".meta";

bool is_directory(const TreeEntry& entry) noexcept { return entry.mode == EntryMode::kDirectory; }

/// Iterates over a tree's entries in step with the entries of a later version.
class TreeCursor {
 public:
  explicit TreeCursor(std::string_view tree) : tree_(tree), entry_(entry_at(tree, 0)) {}
  /// Advances past the entry with the same name and kind as `target` and returns it, or nullopt if
  /// there is none. Calls `on_skip` for each entry that sorts before it.
  template <typename OnSkip>
  std::optional<TreeEntry> find(const TreeEntry& target, OnSkip&& on_skip) {
    while (entry_ &&
           comes_before(entry_->name, is_directory(*entry_), target.name, is_directory(target))) {
      on_skip(*entry_);
      next();
    }
    const bool matches =
        entry_ && entry_->name == target.name && is_directory(*entry_) == is_directory(target);
    const auto found = matches ? entry_ : std::nullopt;
    if (matches) next();
    return found;
  }
  template <typename OnSkip>
  void skip_remaining(OnSkip&& on_skip) {
    for (; entry_; next()) on_skip(*entry_);
  }

 private:
  void next() { entry_ = entry_at(tree_, entry_->offset + entry_->size); }

  std::string_view tree_;
  std::optional<TreeEntry> entry_;
};

}  // namespace

TreeRedactor::TreeRedactor(ObjectStore& objects, const Redaction& redaction)
    : objects_(objects),
      redaction_(redaction),
      redacted_text_(std::string(kRedacted) + '\n'),
      redacted_blob_(objects.hasher().hash(ObjectType::kBlob, redacted_text_)),
      empty_blob_(objects.hasher().hash(ObjectType::kBlob, "\n")) {}

Result<ObjectId> TreeRedactor::redact(const ObjectId& tree, PackBuilder* pack) {
  VXS_TRY(redact_directory(root_, tree, "/", pack));
  return root_.redacted;
}

Result<void> TreeRedactor::redact_directory(Directory& directory, const ObjectId& tree,
                                            const std::string& path, PackBuilder* pack) {
  if (directory.original == tree) return {};
  std::string current;
  VXS_TRY(objects_.read(tree, ObjectType::kTree, current));
  const std::string previous = std::move(directory.original_text);
  const std::string previous_redacted = std::move(directory.redacted_text);
  std::string text;
  text.reserve(current.size());
  TreeCursor old(previous);
  TreeCursor redacted(previous_redacted);
  const auto on_removed = [&directory](const TreeEntry& entry) {
    if (const auto pos = directory.children.find(entry.name); pos != directory.children.end()) {
      directory.children.erase(pos);
    }
  };
  const auto ignore = [](const TreeEntry&) {};
  for (std::size_t pos = 0; auto entry = entry_at(current, pos);) {
    pos += entry->size;
    const auto old_entry = old.find(*entry, on_removed);
    const auto redacted_entry = redacted.find(*entry, ignore);
    if (old_entry && redacted_entry && old_entry->id == entry->id &&
        old_entry->mode == entry->mode) {
      append_entry(text, redacted_entry->mode, redacted_entry->name, redacted_entry->id);
      continue;
    }
    if (is_directory(*entry)) {
      const auto id = VXS_TRY(redact_subdirectory(
          directory, *entry, old_entry ? old_entry->id : ObjectId{}, path, pack));
      entry->id = id;
    } else if (auto result = redact_file(*entry, current, path, pack); !result) {
      return result;
    }
    append_entry(text, entry->mode, entry->name, entry->id);
  }
  old.skip_remaining(on_removed);
  const ObjectId id = objects_.hasher().hash(ObjectType::kTree, text);
  if (pack != nullptr && !pack->find(id)) {
    const auto location = pack->find(directory.redacted);
    const DeltaBase base = location ? delta_base(*location, text, previous_redacted) : DeltaBase{};
    pack->add(id, ObjectType::kTree, text, location ? &base : nullptr);
    if (pack->failure()) return tl::unexpected(*pack->failure());
  }
  directory.original = tree;
  directory.redacted = id;
  directory.original_text = std::move(current);
  directory.redacted_text = std::move(text);
  return {};
}

Result<ObjectId> TreeRedactor::redact_subdirectory(Directory& parent, const TreeEntry& entry,
                                                   const ObjectId& previous,
                                                   const std::string& path, PackBuilder* pack) {
  const auto child_path =
      VXS_TRY(is_bucket_name(entry.name) ? Result<std::string>(path) : node_path(entry, {}, path));
  if (entry.name == ".special" || !redaction_.affects_subtree(child_path)) {
    if (pack != nullptr) {
      VXS_TRY(copy_tree(objects_, *pack, entry.id, previous));
    }
    return entry.id;
  }
  Directory& directory = parent.children[std::string(entry.name)];
  VXS_TRY(redact_directory(directory, entry.id, child_path, pack));
  return directory.redacted;
}

Result<void> TreeRedactor::redact_file(TreeEntry& entry, std::string_view directory,
                                       const std::string& path, PackBuilder* pack) {
  if (entry.name != kMetaFile && entry.id != empty_blob_) {
    const auto node = VXS_TRY(entry.name == ".value" ? path : node_path(entry, directory, path));
    if (redaction_.hides(node, "any")) {
      entry.mode = EntryMode::kEscaped;
      entry.id = redacted_blob_;
      if (pack != nullptr) pack->add(redacted_blob_, ObjectType::kBlob, redacted_text_);
      return {};
    }
    const auto is_masked = VXS_TRY(mask_file(entry, node, pack));
    if (is_masked) return {};
  }
  return copy_blob(entry.id, pack);
}

Result<bool> TreeRedactor::mask_file(TreeEntry& entry, std::string_view path, PackBuilder* pack) {
  if (!redaction_.masks(path)) return false;
  std::string text;
  VXS_TRY(objects_.read(entry.id, ObjectType::kBlob, text));
  if (text.ends_with('\n')) text.pop_back();
  if (entry.mode == EntryMode::kEscaped) text = protocol::unescape(text).value_or(text);
  const auto masked = protocol::mask_credentials(text);
  if (!masked) return false;
  text = protocol::escaped(*masked) + '\n';
  entry.mode = EntryMode::kEscaped;
  entry.id = objects_.hasher().hash(ObjectType::kBlob, text);
  if (pack != nullptr) pack->add(entry.id, ObjectType::kBlob, text);
  return true;
}

Result<std::string> TreeRedactor::node_path(const TreeEntry& entry, std::string_view directory,
                                            const std::string& path) {
  const std::string prefix = path == "/" ? path : path + '/';
  if (!is_hashed_name(entry.name)) return prefix + std::string(entry.name);
  // A directory's full name is in its own `.meta` file. A file's full name is in the `.meta` file
  // of its parent.
  std::string subtree;
  std::string text;
  if (is_directory(entry)) {
    VXS_TRY(objects_.read(entry.id, ObjectType::kTree, subtree));
    directory = subtree;
  }
  const auto meta = find_entry(directory, kMetaFile);
  if (!meta) return damaged("corrupt tree: missing .meta file for " + std::string(entry.name));
  VXS_TRY(objects_.read(meta->id, ObjectType::kBlob, text));
  const auto line = find_meta_line(text, is_directory(entry) ? "." : entry.name);
  if (!line) return damaged("corrupt tree: missing .meta entry for " + std::string(entry.name));
  return prefix + std::string(line->full_name);
}

Result<void> TreeRedactor::copy_blob(const ObjectId& id, PackBuilder* pack) {
  if (pack == nullptr || pack->find(id)) return {};
  std::string text;
  VXS_TRY(objects_.read(id, ObjectType::kBlob, text));
  pack->add(id, ObjectType::kBlob, text);
  return pack->failure() ? tl::unexpected(*pack->failure()) : Result<void>{};
}

}  // namespace vxs::store
