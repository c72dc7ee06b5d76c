#include "store/history/shadow/shadow_tree.hh"

#include <algorithm>
#include <cassert>
#include <map>

#include "protocol/path.hh"
#include "store/base/result.hh"
#include "store/history/format/git_path.hh"

namespace vxs::store {
namespace {

// Returns the bucket for a Git name. A hashed name starts with the digits of its bucket, and any
// other Git name equals the Xenstore name.
std::string bucket_for_git_name(std::string_view git_name) {
  if (is_hashed_name(git_name)) return "~" + std::string(git_name.substr(2, 2));
  return bucket_name(git_name);
}

std::string missing_entry_error(std::string_view what, const ShadowDir& dir) {
  return "corrupt tree: missing " + std::string(what) + " in directory '" + dir.name + "'";
}

}  // namespace

ShadowTree::ShadowTree(ObjectStore& objects, const ShadowTree* reference)
    : objects_(objects),
      reference_(reference),
      redaction_(reference == nullptr ? nullptr : reference->redaction_) {}

void ShadowTree::adopt(std::unique_ptr<ShadowDir> root) {
  root_ = std::move(root);
  cursor_ = nullptr;
  dirty_.clear();
  splits_.clear();
  memory_ = 0;
  std::vector<ShadowDir*> pending{root_.get()};
  while (!pending.empty()) {
    ShadowDir& dir = *pending.back();
    pending.pop_back();
    dir.accounted_bytes = 0;
    dir.meta_loaded = dir.meta_dirty = dir.dirty = true;
    dirty_.push_back(&dir);
    update_memory_usage(dir);
    for (const auto& subdir : dir.children) pending.push_back(subdir.get());
  }
}

void ShadowTree::start_empty() {
  auto root = std::make_unique<ShadowDir>("", nullptr);
  std::string meta;
  append_meta_line(meta, {.name = ".",
                          .created = {},
                          .permissions = "n0",
                          .with_layout = true,
                          .fanned_out = false,
                          .full_name = {}});
  root->meta.replace(0, 0, meta);
  auto special = std::make_unique<ShadowDir>(".special", root.get());
  const auto add_node = [&](std::string_view name, std::string_view permissions) {
    const ObjectId id = objects_.hasher().hash(ObjectType::kBlob, permissions);
    objects_.pack().add(id, ObjectType::kBlob, permissions);
    insert_entry(special->tree, EntryMode::kFile, name, id);
  };
  add_node("introduceDomain", "n0\n");
  add_node("releaseDomain", "n0,r32757\n");
  insert_entry(root->tree, EntryMode::kDirectory, special->name, {});
  root->add_child(std::move(special));
  adopt(std::move(root));
}

Result<void> ShadowTree::open(const ObjectId& root) {
  dirty_.clear();
  splits_.clear();
  memory_ = 0;
  root_ = std::make_unique<ShadowDir>("", nullptr);
  cursor_ = nullptr;
  return load(*root_, root);
}

void ShadowTree::update_memory_usage(ShadowDir& dir) noexcept {
  const std::size_t bytes = dir.memory();
  memory_ += bytes - dir.accounted_bytes;
  dir.accounted_bytes = bytes;
}

bool ShadowTree::copy_from_reference(ShadowDir& dir, const ObjectId& id) {
  if (dir.parent == nullptr) {
    dir.reference = reference_ == nullptr ? nullptr : reference_->root_.get();
  } else if (dir.parent->reference != nullptr) {
    dir.reference = dir.parent->reference->find_child(dir.name);
  }
  const ShadowDir* reference = dir.reference;
  if (reference == nullptr || reference->tree.id() != id) return false;
  dir.tree = reference->tree;
  dir.meta = reference->meta;
  dir.meta_loaded = reference->meta_loaded;
  dir.child_count = reference->child_count;
  dir.is_fanned_out = reference->is_fanned_out;
  return true;
}

Result<void> ShadowTree::load(ShadowDir& dir, const ObjectId& id) {
  dir.last_used = tick_;
  if (copy_from_reference(dir, id)) {
    update_memory_usage(dir);
    return {};
  }
  std::string bytes;
  PackLocation location;
  VXS_TRY(objects_.read(id, ObjectType::kTree, bytes, &location));
  dir.tree.load(std::move(bytes), id, location);
  const std::string_view text = dir.tree.bytes();
  std::string_view last_name;
  std::size_t offset = 0;
  while (const auto entry = entry_at(text, offset)) {
    offset += entry->size;
    last_name = entry->name;
    if (!entry->name.starts_with('.')) ++dir.child_count;
  }
  if (offset != text.size())
    return damaged("cannot parse tree " + id.hex() + ": corrupt or not written by vxenstored");
  update_memory_usage(dir);
  dir.is_fanned_out = is_bucket_name(last_name);
  if (dir.child_count != 0 || dir.is_bucket) return {};
  VXS_TRY(load_meta(dir));
  const auto dir_line = find_meta_line(dir.meta.bytes(), ".");
  dir.is_fanned_out = dir_line && dir_line->fanned_out;
  return {};
}

Result<void> ShadowTree::load_meta(ShadowDir& dir) {
  if (dir.meta_loaded) return {};
  if (const auto entry = find_entry(dir.tree.bytes(), ".meta")) {
    std::string bytes;
    PackLocation location;
    const auto read = objects_.read(entry->id, ObjectType::kBlob, bytes, &location);
    if (!read) return read;
    dir.meta.load(std::move(bytes), entry->id, location);
    update_memory_usage(dir);
  }
  dir.meta_loaded = true;
  return {};
}

Result<ShadowDir*> ShadowTree::child(ShadowDir& dir, std::string_view git_name) {
  if (ShadowDir* found = dir.find_child(git_name)) {
    found->last_used = tick_;
    return found;
  }
  const auto entry = find_entry(dir.tree.bytes(), git_name);
  if (!entry || entry->mode != EntryMode::kDirectory) return nullptr;
  auto subdir = std::make_unique<ShadowDir>(std::string(git_name), &dir);
  if (const auto loaded = load(*subdir, entry->id); !loaded) {
    memory_ -= subdir->accounted_bytes;
    return tl::unexpected(loaded.error());
  }
  ShadowDir& added = dir.add_child(std::move(subdir));
  update_memory_usage(dir);
  return &added;
}

Result<ShadowTree::Lookup> ShadowTree::locate_in(ShadowDir& directory, std::string_view name) {
  Lookup found;
  found.directory = found.container = &directory;
  append_git_name(found.name, name);
  if (directory.is_fanned_out) {
    const auto bucket = VXS_TRY(child(directory, bucket_name(name)));
    found.container = bucket;
  }
  if (found.container != nullptr)
    found.entry = find_entry(found.container->tree.bytes(), found.name);
  return found;
}

Result<ShadowTree::Lookup> ShadowTree::locate(std::string_view path) {
  const auto parent = VXS_TRY(find_directory(protocol::parent_path(path)));
  if (parent == nullptr) return Lookup{};
  return locate_in(*parent, protocol::base_name(path));
}

void ShadowTree::rewind_cursor(std::string_view path) {
  if (cursor_ == nullptr) {
    cursor_ = root_.get();
    cursor_path_.clear();
  }
  const auto first_difference = std::ranges::mismatch(cursor_path_, path).in1;
  const auto common = static_cast<std::size_t>(first_difference - cursor_path_.begin());
  while (cursor_ != root_.get() &&
         (cursor_path_.size() > common ||
          (cursor_path_.size() < path.size() && path[cursor_path_.size()] != '/'))) {
    cursor_path_.resize(cursor_path_.rfind('/'));
    cursor_ = cursor_->parent;
    if (cursor_->is_bucket) cursor_ = cursor_->parent;
  }
}

Result<ShadowDir*> ShadowTree::find_directory(std::string_view path) {
  rewind_cursor(path);
  std::string long_name;
  for (const std::string_view name : protocol::PathComponents(path.substr(cursor_path_.size()))) {
    ShadowDir* dir = cursor_;
    if (dir->is_fanned_out) {
      const auto bucket = child(*dir, bucket_name(name));
      if (!bucket || *bucket == nullptr) return bucket;
      dir = *bucket;
    }
    std::string_view stored_name = name;
    if (name.size() > kMaxPlainName) stored_name = long_name = git_name(name);
    const auto subdir = child(*dir, stored_name);
    if (!subdir || *subdir == nullptr) return subdir;
    cursor_ = *subdir;
    cursor_path_ += '/';
    cursor_path_ += name;
  }
  return cursor_;
}

ShadowDir& ShadowTree::make_child(ShadowDir& dir, std::string name) {
  insert_entry(dir.tree, EntryMode::kDirectory, name, {});
  if (!name.starts_with('.')) ++dir.child_count;
  ShadowDir& created = dir.add_child(std::make_unique<ShadowDir>(std::move(name), &dir));
  created.meta_loaded = true;
  created.last_used = tick_;
  mark_dirty(created);
  return created;
}

void ShadowTree::drop_child(ShadowDir& dir, std::string_view git_name) {
  const std::unique_ptr<ShadowDir> dropped = dir.take_child(git_name);
  if (dropped == nullptr) return;
  const bool was_dirty = dropped->dirty;
  std::vector<ShadowDir*> pending{dropped.get()};
  while (!pending.empty()) {
    ShadowDir& removed = *pending.back();
    pending.pop_back();
    memory_ -= removed.accounted_bytes;
    removed.accounted_bytes = 0;
    if (cursor_ == &removed) cursor_ = nullptr;
    removed.parent = nullptr;  // marks the directory for removal from dirty_ below
    for (const auto& subdir : removed.children) pending.push_back(subdir.get());
  }
  if (!was_dirty) return;
  std::erase_if(dirty_, [this](const ShadowDir* entry) {
    return entry->parent == nullptr && entry != root_.get();
  });
}

void ShadowTree::mark_dirty(ShadowDir& dir) {
  for (ShadowDir* current = &dir; current != nullptr && !current->dirty;
       current = current->parent) {
    current->dirty = true;
    dirty_.push_back(current);
  }
}

Result<ObjectId> ShadowTree::flush() {
  std::ranges::sort(dirty_,
                    [](const ShadowDir* a, const ShadowDir* b) { return a->depth > b->depth; });
  PackBuilder& pack = objects_.pack();
  ObjectHasher& hasher = objects_.hasher();
  for (ShadowDir* dir : dirty_) {
    if (!dir->write(pack, hasher)) return damaged(missing_entry_error(dir->name, *dir->parent));
    update_memory_usage(*dir);
  }
  dirty_.clear();
  return root_->tree.id();
}

std::vector<std::string> ShadowTree::take_pending_splits() { return std::exchange(splits_, {}); }

Result<bool> ShadowTree::split(std::string_view path) {
  assert(dirty_.empty());
  const auto found = VXS_TRY(find_directory(path));
  ShadowDir* dir = found;
  if (dir == nullptr || !std::exchange(dir->split_pending, false)) return false;
  if (dir->child_count <= kMaxFlatChildren) return false;
  VXS_TRY(load_meta(*dir));

  struct Bucket {
    std::string tree, meta;
    std::uint32_t count = 0;
  };
  std::map<std::string, Bucket> buckets;
  const std::string old_tree = dir->tree.bytes();
  const std::string old_meta = dir->meta.bytes();
  std::string dot_entries;
  std::size_t offset = 0;
  while (const auto entry = entry_at(old_tree, offset)) {
    offset += entry->size;
    if (entry->name.starts_with('.')) {
      append_entry(dot_entries, entry->mode, entry->name, entry->id);
      continue;
    }
    Bucket& bucket = buckets[bucket_for_git_name(entry->name)];
    append_entry(bucket.tree, entry->mode, entry->name, entry->id);
    ++bucket.count;
  }
  std::string dir_meta;
  offset = 0;
  while (const auto line = meta_line_at(old_meta, offset)) {
    offset += line->size;
    if (line->name != ".") {
      buckets[bucket_for_git_name(line->name)].meta += old_meta.substr(line->offset, line->size);
      continue;
    }
    append_meta_line(dir_meta, {.name = ".",
                                .created = line->created,
                                .permissions = line->permissions,
                                .with_layout = dir->parent == nullptr,
                                .fanned_out = true,
                                .full_name = line->full_name});
  }

  while (!dir->children.empty()) {
    const std::string name = dir->children.back()->name;
    if (name.starts_with('.')) break;  // `.special` sorts first
    drop_child(*dir, name);
  }
  dir->tree.replace(0, old_tree.size(), dot_entries);
  dir->meta.replace(0, old_meta.size(), dir_meta);
  dir->meta_dirty = true;
  dir->is_fanned_out = true;
  dir->child_count = 0;
  mark_dirty(*dir);
  for (auto& [name, bucket] : buckets) {
    ShadowDir& created = make_child(*dir, name);
    created.tree.replace(0, 0, bucket.tree);
    created.meta.replace(0, 0, bucket.meta);
    created.meta_dirty = !bucket.meta.empty();
    created.child_count = bucket.count;
  }
  return true;
}

void ShadowTree::trim(std::size_t budget) {
  cursor_ = nullptr;  // make the next lookup start at the root and mark its whole path as used
  for (int pass = 0; pass < 2 && memory_ > budget; ++pass) {
    const std::uint64_t keep_from = pass == 0 ? tick_ : tick_ + 1;
    std::vector<ShadowDir*> pending{root_.get()};
    while (!pending.empty()) {
      ShadowDir& dir = *pending.back();
      pending.pop_back();
      std::vector<std::string> cold;
      for (const auto& subdir : dir.children) {
        if (subdir->last_used < keep_from && !subdir->dirty) {
          cold.push_back(subdir->name);
        } else {
          pending.push_back(subdir.get());
        }
      }
      for (const std::string& name : cold) drop_child(dir, name);
    }
  }
  ++tick_;
}

}  // namespace vxs::store
