#include "store/history/format/secrets.hh"

#include <string>
#include <utility>
#include <vector>

#include "protocol/escape.hh"
#include "store/history/format/git_path.hh"
#include "store/history/format/meta_file.hh"
#include "store/history/format/placeholders.hh"
#include "store/history/git/tree_object.hh"

namespace vxs::store {

namespace {

/// Returns the Xenstore path that `entry` of the tree `directory` belongs to. The root is "".
Result<std::string> path_of_entry(const ReadObject& read, const std::string& parent,
                                  std::string_view directory, const TreeEntry& entry) {
  if (entry.name == ".value" || is_bucket_name(entry.name)) return parent;
  if (!is_hashed_name(entry.name)) return parent + '/' + std::string(entry.name);
  // A directory's full name is in its own `.meta` file, and a leaf's is in that of its parent.
  const bool is_directory = entry.mode == EntryMode::kDirectory;
  std::string text;
  if (is_directory) VXS_TRY(read(entry.id, ObjectType::kTree, text));
  const auto meta = find_entry(is_directory ? text : directory, ".meta");
  if (meta) VXS_TRY(read(meta->id, ObjectType::kBlob, text));
  const auto line = meta ? find_meta_line(text, is_directory ? "." : entry.name) : std::nullopt;
  if (!line) return damaged("corrupt tree: missing .meta entry for " + std::string(entry.name));
  return parent + '/' + std::string(line->full_name);
}

/// Advances `cursor` through `tree` beyond the position of `target`. Returns the ID of the entry
/// with the same name and mode, or the null ID.
ObjectId advance_to_entry(std::string_view tree, std::optional<TreeEntry>& cursor,
                          const TreeEntry& target) {
  while (cursor && !comes_before(target.name, target.mode == EntryMode::kDirectory, cursor->name,
                                 cursor->mode == EntryMode::kDirectory)) {
    const TreeEntry entry = *cursor;
    cursor = entry_at(tree, entry.offset + entry.size);
    if (entry.mode == target.mode && entry.name == target.name) return entry.id;
  }
  return {};
}

Result<void> visit_if_secret(const ReadObject& read, const Redaction& redaction,
                             std::string_view path, const TreeEntry& entry,
                             const SecretVisitor& visit) {
  if (!redaction.masks(path) && !redaction.hides(path, "any")) return {};
  std::string value;
  VXS_TRY(read(entry.id, ObjectType::kBlob, value));
  if (value.ends_with('\n')) value.pop_back();
  if (entry.mode == EntryMode::kEscaped) {
    if (value == kRedacted || value == kOmitted) return {};
    value = protocol::unescape(value).value_or(value);
  }
  const bool is_secret =
      redaction.hides(path, value) || redaction.mask(path, value).value_or(value) != value;
  return is_secret ? visit(path, value) : Result<void>{};
}

}  // namespace

Result<void> for_each_secret(const ReadObject& read, const Redaction& redaction,
                             const ObjectId& tree, const ObjectId& known,
                             const SecretVisitor& visit) {
  struct Directory {
    std::string path;
    ObjectId id, known;
  };
  std::vector<Directory> pending{{"", tree, known}};
  while (!pending.empty()) {
    const Directory directory = std::move(pending.back());
    pending.pop_back();
    std::string text, known_text;
    VXS_TRY(read(directory.id, ObjectType::kTree, text));
    if (!directory.known.is_null()) VXS_TRY(read(directory.known, ObjectType::kTree, known_text));
    auto old = entry_at(known_text, 0);
    for (auto entry = entry_at(text, 0); entry;
         entry = entry_at(text, entry->offset + entry->size)) {
      const ObjectId old_id = advance_to_entry(known_text, old, *entry);
      if (old_id == entry->id || entry->name == ".meta" || entry->name == ".special") continue;
      std::string path = VXS_TRY(path_of_entry(read, directory.path, text, *entry));
      if (entry->mode != EntryMode::kDirectory) {
        VXS_TRY(visit_if_secret(read, redaction, path.empty() ? "/" : path, *entry, visit));
      } else if (path.empty() || redaction.affects_subtree(path)) {
        pending.push_back({std::move(path), entry->id, old_id});
      }
    }
  }
  return {};
}

}  // namespace vxs::store
