#include "store/history/redacted_tree.hh"

#include "protocol/escape.hh"
#include "store/history/git_path.hh"
#include "store/history/meta_text.hh"
#include "store/history/tree_copy.hh"
#include "store/history/tree_text.hh"

namespace vxs::store {
namespace {

constexpr std::string_view kMetaFile = ".meta";

bool is_directory(const TreeEntry& entry) noexcept { return entry.mode == EntryMode::kDirectory; }

/// Iterates over a tree's entries in step with the entries of a later version.
class Beside {
 public:
  explicit Beside(std::string_view tree) : tree_(tree), entry_(entry_at(tree, 0)) {}
  /// Advances past the entry with the same name and kind as `target` and returns it, or nullopt if
  /// there is none. Calls `on_skip` for each entry that sorts before it.
  template <typename Pass>
  std::optional<TreeEntry> find(const TreeEntry& like, Pass&& pass) {
    while (entry_ &&
           comes_before(entry_->name, is_directory(*entry_), like.name, is_directory(like))) {
      pass(*entry_);
      next();
    }
    const bool is_same =
        entry_ && entry_->name == like.name && is_directory(*entry_) == is_directory(like);
    const auto found = is_same ? entry_ : std::nullopt;
    if (is_same) next();
    return found;
  }
  template <typename Pass>
  void end(Pass&& pass) {
    for (; entry_; next()) pass(*entry_);
  }

 private:
  void next() { entry_ = entry_at(tree_, entry_->at + entry_->size); }

  std::string_view tree_;
  std::optional<TreeEntry> entry_;
};

}  // namespace

RedactedTree::RedactedTree(ObjectStore& objects, const Redaction& redaction)
    : objects_(objects),
      redaction_(redaction),
      redacted_text_(std::string(kRedacted) + '\n'),
      redacted_(objects.hasher().hash(ObjectType::kBlob, redacted_text_)),
      empty_(objects.hasher().hash(ObjectType::kBlob, "\n")) {}

HistoryResult<ObjectId> RedactedTree::take(const ObjectId& tree, PackBuilder* to) {
  if (auto done = go_into(root_, tree, "/", to); !done) return tl::unexpected(done.error());
  return root_.now;
}

HistoryResult<void> RedactedTree::go_into(Directory& directory, const ObjectId& tree,
                                          const std::string& path, PackBuilder* to) {
  if (directory.before == tree) return {};
  std::string now;
  if (auto read = objects_.read(tree, ObjectType::kTree, now); !read) return read;
  const std::string before = std::move(directory.before_text);
  const std::string before_redacted = std::move(directory.text);
  std::string text;
  text.reserve(now.size());
  Beside old(before);
  Beside redacted(before_redacted);
  const auto went = [&directory](const TreeEntry& entry) {
    if (const auto at = directory.below.find(entry.name); at != directory.below.end()) {
      directory.below.erase(at);
    }
  };
  const auto nothing = [](const TreeEntry&) {};
  for (std::size_t at = 0; auto entry = entry_at(now, at);) {
    at += entry->size;
    const auto was = old.find(*entry, went);
    const auto became = redacted.find(*entry, nothing);
    if (was && became && was->id == entry->id && was->mode == entry->mode) {
      append_entry(text, became->mode, became->name, became->id);
      continue;
    }
    if (is_directory(*entry)) {
      const auto id = take_directory(directory, *entry, was ? was->id : ObjectId{}, path, to);
      if (!id) return tl::unexpected(id.error());
      entry->id = *id;
    } else if (auto done = take_file(*entry, now, path, to); !done) {
      return done;
    }
    append_entry(text, entry->mode, entry->name, entry->id);
  }
  old.end(went);
  const ObjectId id = objects_.hasher().hash(ObjectType::kTree, text);
  if (to != nullptr && !to->find(id)) {
    const auto place = to->find(directory.now);
    const DeltaBase base = place ? delta_base(*place, text, before_redacted) : DeltaBase{};
    to->add(id, ObjectType::kTree, text, place ? &base : nullptr);
    if (to->failure()) return io_failed(*to->failure());
  }
  directory.before = tree;
  directory.now = id;
  directory.before_text = std::move(now);
  directory.text = std::move(text);
  return {};
}

HistoryResult<ObjectId> RedactedTree::take_directory(Directory& above, const TreeEntry& entry,
                                                     const ObjectId& before,
                                                     const std::string& path, PackBuilder* to) {
  const auto below =
      is_bucket_name(entry.name) ? HistoryResult<std::string>(path) : path_of(entry, {}, path);
  if (!below) return tl::unexpected(below.error());
  if (entry.name == ".special" || !redaction_.reaches(*below)) {
    if (to != nullptr) {
      if (auto done = copy_tree(objects_, *to, entry.id, before); !done) {
        return tl::unexpected(done.error());
      }
    }
    return entry.id;
  }
  Directory& directory = above.below[std::string(entry.name)];
  if (auto done = go_into(directory, entry.id, *below, to); !done) {
    return tl::unexpected(done.error());
  }
  return directory.now;
}

HistoryResult<void> RedactedTree::take_file(TreeEntry& entry, std::string_view directory,
                                            const std::string& path, PackBuilder* to) {
  if (entry.name != kMetaFile && entry.id != empty_) {
    const auto node = entry.name == ".value" ? path : path_of(entry, directory, path);
    if (!node) return tl::unexpected(node.error());
    if (redaction_.hides(*node, "any")) {
      entry.mode = EntryMode::kEscaped;
      entry.id = redacted_;
      if (to != nullptr) to->add(redacted_, ObjectType::kBlob, redacted_text_);
      return {};
    }
    const auto is_masked = mask_file(entry, *node, to);
    if (!is_masked) return tl::unexpected(is_masked.error());
    if (*is_masked) return {};
  }
  return copy_blob(entry.id, to);
}

HistoryResult<bool> RedactedTree::mask_file(TreeEntry& entry, std::string_view path,
                                            PackBuilder* to) {
  if (!redaction_.masks(path)) return false;
  std::string text;
  if (auto read = objects_.read(entry.id, ObjectType::kBlob, text); !read) {
    return tl::unexpected(read.error());
  }
  if (text.ends_with('\n')) text.pop_back();
  if (entry.mode == EntryMode::kEscaped) text = protocol::unescape(text).value_or(text);
  const auto masked = protocol::mask_credentials(text);
  if (!masked) return false;
  text = protocol::escaped(*masked) + '\n';
  entry.mode = EntryMode::kEscaped;
  entry.id = objects_.hasher().hash(ObjectType::kBlob, text);
  if (to != nullptr) to->add(entry.id, ObjectType::kBlob, text);
  return true;
}

HistoryResult<std::string> RedactedTree::path_of(const TreeEntry& entry, std::string_view directory,
                                                 const std::string& path) {
  const std::string above = path == "/" ? path : path + '/';
  if (!is_hashed_name(entry.name)) return above + std::string(entry.name);
  // A directory's full name is in its own `.meta`; a file's is in its parent's.
  std::string own;
  std::string text;
  if (is_directory(entry)) {
    if (auto read = objects_.read(entry.id, ObjectType::kTree, own); !read) {
      return tl::unexpected(read.error());
    }
    directory = own;
  }
  const auto meta = find_entry(directory, kMetaFile);
  if (!meta) return damaged("corrupt tree: missing .meta file for " + std::string(entry.name));
  if (auto read = objects_.read(meta->id, ObjectType::kBlob, text); !read) {
    return tl::unexpected(read.error());
  }
  const auto line = find_meta_line(text, is_directory(entry) ? "." : entry.name);
  if (!line) return damaged("corrupt tree: missing .meta entry for " + std::string(entry.name));
  return above + std::string(line->full_name);
}

HistoryResult<void> RedactedTree::copy_blob(const ObjectId& id, PackBuilder* to) {
  if (to == nullptr || to->find(id)) return {};
  std::string text;
  if (auto read = objects_.read(id, ObjectType::kBlob, text); !read) return read;
  to->add(id, ObjectType::kBlob, text);
  return to->failure() ? io_failed(*to->failure()) : HistoryResult<void>{};
}

}  // namespace vxs::store
