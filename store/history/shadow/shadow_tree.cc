#include "store/history/shadow/shadow_tree.hh"

#include <algorithm>
#include <cassert>
#include <cstddef>
#include <map>
#include <span>

#include "protocol/escape.hh"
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

std::string apply_error(const Change& change, std::string_view problem) {
  std::string text = "cannot apply the change to ";
  protocol::append_escaped(text, change.path);
  text += " in the history: ";
  text += problem;
  return text;
}

std::string permissions_text(const PermRef& perms) {
  return perms ? format_permissions(perms->entries()) : "n0";
}

std::string_view full_name_if_hashed(std::string_view xenstore_name) {
  return xenstore_name.size() > kMaxPlainName ? xenstore_name : std::string_view{};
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
  values_ = {};
  splits_.clear();
  memory_ = new_memory_ = 0;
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
  values_ = {};
  splits_.clear();
  memory_ = new_memory_ = 0;
  root_ = std::make_unique<ShadowDir>("", nullptr);
  cursor_ = nullptr;
  return load(*root_, root);
}

void ShadowTree::update_memory_usage(ShadowDir& dir) noexcept {
  const std::size_t bytes = dir.memory();
  memory_ += bytes - dir.accounted_bytes;
  if (!dir.is_reloaded) new_memory_ += bytes - dir.accounted_bytes;
  dir.accounted_bytes = bytes;
}

void ShadowTree::mark_used(ShadowDir& dir) noexcept {
  if (dir.parent != nullptr) dir.move_to(dir.is_reloaded ? reloaded_dirs_ : new_dirs_);
}

// Includes the ancestors, because evicting a directory also evicts its descendants.
void ShadowTree::mark_reloaded(ShadowDir& dir) noexcept {
  for (ShadowDir* current = &dir; current != nullptr && !current->is_reloaded;
       current = current->parent) {
    current->is_reloaded = true;
    new_memory_ -= current->accounted_bytes;
    mark_used(*current);
  }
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
  mark_reloaded(dir);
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
    auto read = objects_.read(entry->id, ObjectType::kBlob, bytes, &location);
    if (!read) return read;
    dir.meta.load(std::move(bytes), entry->id, location);
    update_memory_usage(dir);
  }
  dir.meta_loaded = true;
  return {};
}

Result<ShadowDir*> ShadowTree::child(ShadowDir& dir, std::string_view git_name) {
  if (ShadowDir* found = dir.find_child(git_name)) {
    mark_used(*found);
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
      auto bucket = child(*dir, bucket_name(name));
      if (!bucket || *bucket == nullptr) return bucket;
      dir = *bucket;
    }
    std::string_view stored_name = name;
    if (name.size() > kMaxPlainName) stored_name = long_name = git_name(name);
    auto subdir = child(*dir, stored_name);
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
    if (!removed.is_reloaded) new_memory_ -= removed.accounted_bytes;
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

Result<void> ShadowTree::write_dirty(std::vector<ShadowDir*>::iterator first) {
  const std::span dirs(first, dirty_.end());
  std::ranges::sort(dirs,
                    [](const ShadowDir* a, const ShadowDir* b) { return a->depth > b->depth; });
  PackBuilder& pack = objects_.pack();
  ObjectHasher& hasher = objects_.hasher();
  values_.write(pack);
  for (ShadowDir* dir : dirs) {
    if (!dir->write(pack, hasher)) return damaged(missing_entry_error(dir->name, *dir->parent));
    update_memory_usage(*dir);
    mark_used(*dir);  // Ancestors come later, so they are evicted later.
  }
  dirty_.erase(first, dirty_.end());
  return {};
}

Result<ObjectId> ShadowTree::flush() {
  VXS_TRY(write_dirty(dirty_.begin()));
  return root_->tree.id();
}

Result<void> ShadowTree::flush_special() {
  const ShadowDir* special = root_->find_child(".special");
  return write_dirty(std::partition(dirty_.begin(), dirty_.end(), [special](const ShadowDir* dir) {
    constexpr std::uint32_t kMaxSpecialDepth = 3;  // .special/DIRECTORY/BUCKET
    while (dir->depth > 1 && dir->depth <= kMaxSpecialDepth) dir = dir->parent;
    return dir != special;
  }));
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

void ShadowTree::evict(UseLink& list, const std::size_t& bytes, std::size_t limit) {
  if (bytes <= limit) return;
  // Lookups mark a path from the top, and skip the ancestors of the cursor. Keep the current path.
  for (; cursor_ != nullptr; cursor_ = cursor_->parent) mark_used(*cursor_);
  while (bytes > limit - limit / 8 && list.newer != &list) {
    const auto& oldest = static_cast<const ShadowDir&>(*list.newer);
    drop_child(*oldest.parent, oldest.name);
  }
}

void ShadowTree::trim(std::size_t budget) {
  if (!dirty_.empty()) return;
  evict(new_dirs_, new_memory_, std::min(kNewDirectoryBytes, budget / 2));
  evict(reloaded_dirs_, memory_, budget);
}

std::string_view ShadowTree::placeholder(std::string_view path, std::string_view value,
                                         bool omit) const noexcept {
  if (redaction_ != nullptr && redaction_->hides(path, value)) return kRedacted;
  return omit && !value.empty() ? kOmitted : std::string_view{};
}

Result<bool> ShadowTree::is_already_omitted(std::string_view path, std::string_view value) {
  return is_stored_as(path, value.empty() ? EntryMode::kFile : EntryMode::kEscaped,
                      placeholder(path, value, true));
}

Result<bool> ShadowTree::has_value(std::string_view path, std::string_view value) {
  const bool is_equal = VXS_TRY(is_stored_as(path, EntryMode::kFile, value));
  return is_equal && (redaction_ == nullptr ||
                      !(redaction_->hides(path, value) || redaction_->mask(path, value)));
}

Result<bool> ShadowTree::is_stored_as(std::string_view path, EntryMode mode,
                                      std::string_view text) {
  std::optional<TreeEntry> entry;
  bool is_directory = path == "/";
  if (!is_directory) {
    const auto found = VXS_TRY(locate(path));
    if (!found.entry) return false;
    entry = found.entry;
    is_directory = entry->mode == EntryMode::kDirectory;
  }
  if (is_directory) {
    const auto directory = VXS_TRY(find_directory(path));
    entry = find_entry(directory->tree.bytes(), ".value");
    if (!entry || text.empty()) return !entry && text.empty();
  }
  // A stored blob is never part of a known SHA-1 collision, so the fast hash suffices.
  return entry->mode == mode &&
         entry->id == objects_.hasher().hash(ObjectType::kBlob, std::string(text) + '\n');
}

Result<bool> ShadowTree::has_recorded_value(std::string_view path) {
  const auto found = VXS_TRY(locate(path));
  return found.entry && found.entry->mode == EntryMode::kFile &&
         found.entry->id != objects_.hasher().hash(ObjectType::kBlob, "\n");
}

StoredValue ShadowTree::encode_value(std::string_view path, std::string_view value,
                                     std::string& text) {
  text = placeholder(path, value, omit_values_);
  if (text.empty() && redaction_ != nullptr) {
    if (const auto masked = redaction_->mask(path, value)) text = protocol::escaped(*masked);
  }
  if (text.empty()) {
    text.reserve(value.size() + 1);
    text.append(value) += '\n';
    if (const auto id = objects_.hasher().hash_guest_blob(text)) return {*id, EntryMode::kFile};
    // The value looks like one half of a SHA-1 collision, which stock git would reject too.
    // Escaping makes it harmless.
    text = escape_complete_value(value);
  }
  text += '\n';
  return {objects_.hasher().hash(ObjectType::kBlob, text), EntryMode::kEscaped};
}

StoredValue ShadowTree::put_value(std::string_view path, std::string_view value,
                                  const ObjectId& existing_blob) {
  std::string text;
  const StoredValue stored = encode_value(path, value, text);
  if (stored.id != existing_blob) objects_.pack().add(stored.id, ObjectType::kBlob, text);
  return stored;
}

StoredValue ShadowTree::set_value(const Change& change, const ObjectId& existing_blob) {
  if (change.value.empty() || omit_values_) {  // The blob reveals nothing.
    values_.erase(change.path);
    return put_value(change.path, change.value);
  }
  std::string text;
  const StoredValue stored = encode_value(change.path, change.value, text);
  if (stored.id != existing_blob) values_.set(change.path, stored.id, std::move(text));
  return stored;
}

Result<void> ShadowTree::read_value(const ObjectId& blob, std::string& out) {
  const std::string* const pending = values_.find(blob);
  if (pending == nullptr) return objects_.read(blob, ObjectType::kBlob, out);
  out = *pending;
  return {};
}

Result<ChangeInfo> ShadowTree::apply(const Change& change, Seq seq) {
  switch (change.kind) {
    case ChangeKind::kCreate:
      return create(change, seq);
    case ChangeKind::kWrite:
      return write(change);
    case ChangeKind::kRemove:
      return remove(change);
    case ChangeKind::kSetPerms:
      return set_permissions(change);
  }
  return rejected(apply_error(change, "unknown change type"));
}

Result<bool> ShadowTree::exists(std::string_view path) {
  if (path == "/") return true;
  const auto found = VXS_TRY(locate(path));
  return found.entry.has_value();
}

Result<ChangeInfo> ShadowTree::apply_leniently(const Change& change, Seq seq) {
  const bool special = protocol::is_special(change.path);
  const auto node_exists = VXS_TRY(special ? Result<bool>(true) : exists(change.path));
  if (change.kind == ChangeKind::kRemove && !node_exists) return ChangeInfo{};
  if (node_exists) {
    if (change.kind != ChangeKind::kCreate) return apply(change, seq);
    Change step = change;
    step.kind = ChangeKind::kSetPerms;
    VXS_TRY(apply(step, seq));
    step.kind = ChangeKind::kWrite;
    return apply(step, seq);
  }
  // The node is missing: create its missing ancestors and then the node. Search upwards for the
  // nearest existing ancestor, because more than one is rarely missing.
  std::string_view ancestor = protocol::parent_path(change.path);
  for (;; ancestor = protocol::parent_path(ancestor)) {
    const auto ancestor_exists = VXS_TRY(exists(ancestor));
    if (ancestor_exists) break;
  }
  Change step = change;
  step.kind = ChangeKind::kCreate;
  step.value = {};
  for (std::size_t end = change.path.find('/', ancestor.size() + (ancestor == "/" ? 0 : 1));
       end != std::string_view::npos; end = change.path.find('/', end + 1)) {
    step.path = change.path.substr(0, end);
    VXS_TRY(apply(step, seq));
  }
  step.path = change.path;
  step.value = change.value;
  return apply(step, seq);
}

Result<ShadowDir*> ShadowTree::directory_for_child(std::string_view path, Seq seq,
                                                   ChangeInfo& info) {
  if (path == "/") return root_.get();
  auto found = VXS_TRY(locate(path));
  if (!found.entry) return nullptr;
  if (found.entry->mode == EntryMode::kDirectory) return child(*found.container, found.name);
  return convert_to_directory(found, path, seq, info);
}

Result<ShadowDir*> ShadowTree::convert_to_directory(Lookup& found, std::string_view path, Seq seq,
                                                    ChangeInfo& info) {
  ShadowDir& container = *found.container;
  VXS_TRY(load_meta(container));
  const auto line = find_meta_line(container.meta.bytes(), found.name);
  if (!line) return damaged("corrupt tree: missing .meta entry for " + found.name);
  info.parent_became_directory = line->created.seq != seq;
  const bool fanned_out = is_always_fanned_out(path);
  std::string dir_meta;
  append_meta_line(dir_meta, {.name = ".",
                              .created = line->created,
                              .permissions = line->permissions,
                              .with_layout = false,
                              .fanned_out = fanned_out,
                              .full_name = full_name_if_hashed(protocol::base_name(path))});
  const StoredValue value{found.entry->id, found.entry->mode};
  erase_entry(container.tree, *found.entry);
  container.meta.replace(line->offset, line->size, {});
  container.meta_dirty = true;
  --container.child_count;  // make_child() increments it again
  ShadowDir& dir = make_child(container, found.name);
  dir.meta.replace(0, 0, dir_meta);
  dir.meta_dirty = true;
  dir.is_fanned_out = fanned_out;
  if (value.id != objects_.hasher().hash(ObjectType::kBlob, "\n")) {
    insert_entry(dir.tree, value.mode, ".value", value.id);
  }
  return &dir;
}

Result<ChangeInfo> ShadowTree::create(const Change& change, Seq seq) {
  if (change.path == "/" || protocol::is_special(change.path)) {
    return rejected(apply_error(change, "the root and special nodes cannot be created"));
  }
  ChangeInfo info;
  const std::string_view parent = protocol::parent_path(change.path);
  const auto directory = VXS_TRY(directory_for_child(parent, seq, info));
  if (directory == nullptr) return rejected(apply_error(change, "parent node does not exist"));
  const std::string_view name = protocol::base_name(change.path);
  auto found = VXS_TRY(locate_in(*directory, name));
  if (found.entry) return rejected(apply_error(change, "node already exists"));
  if (found.container == nullptr) found.container = &make_child(*directory, bucket_name(name));

  ShadowDir& container = *found.container;
  VXS_TRY(load_meta(container));
  if (numbering_seq_ != seq) {
    numbering_seq_ = seq;
    next_number_ = 0;
  }
  const StoredValue value = set_value(change);
  info.new_value = value;
  insert_entry(container.tree, value.mode, found.name, value.id);
  std::string line;
  append_meta_line(line, {.name = found.name,
                          .created = {seq, next_number_++},
                          .permissions = permissions_text(change.perms),
                          .with_layout = false,
                          .fanned_out = false,
                          .full_name = full_name_if_hashed(name)});
  container.meta.replace(container.meta.bytes().size(), 0, line);
  container.meta_dirty = true;
  ++container.child_count;
  mark_dirty(container);
  if (container.child_count > kMaxFlatChildren && !container.is_fanned_out &&
      !container.is_bucket && !container.split_pending &&
      container.bucket_bytes <= kMaxBucketBytes) {
    container.split_pending = true;
    splits_.emplace_back(parent);
  }
  return info;
}

Result<ChangeInfo> ShadowTree::write(const Change& change) {
  ChangeInfo info;
  ShadowDir* dir = nullptr;
  if (change.path == "/") {
    dir = root_.get();
  } else {
    auto found = VXS_TRY(locate(change.path));
    if (!found.entry) return rejected(apply_error(change, "node does not exist"));
    if (found.entry->mode != EntryMode::kDirectory) {
      const StoredValue value = set_value(change, found.entry->id);
      info.old_value = {found.entry->id, found.entry->mode};
      info.new_value = value;
      patch_entry(found.container->tree, *found.entry, value.mode, value.id);
      mark_dirty(*found.container);
      return info;
    }
    const auto subdir = VXS_TRY(child(*found.container, found.name));
    dir = subdir;
  }
  const auto entry = find_entry(dir->tree.bytes(), ".value");
  if (entry) info.old_value = {entry->id, entry->mode};
  if (change.value.empty()) {
    if (entry) erase_entry(dir->tree, *entry);
    values_.erase(change.path);
  } else {
    const StoredValue value = set_value(change);
    info.new_value = value;
    if (entry) {
      patch_entry(dir->tree, *entry, value.mode, value.id);
    } else {
      insert_entry(dir->tree, value.mode, ".value", value.id);
    }
  }
  mark_dirty(*dir);
  return info;
}

Result<ChangeInfo> ShadowTree::remove(const Change& change) {
  if (change.path == "/" || protocol::is_special(change.path)) {
    return rejected(apply_error(change, "the root and special nodes cannot be removed"));
  }
  auto found = VXS_TRY(locate(change.path));
  if (!found.entry) return rejected(apply_error(change, "node does not exist"));
  values_.erase_subtree(change.path);
  ShadowDir& container = *found.container;
  if (found.entry->mode == EntryMode::kDirectory) {
    drop_child(container, found.name);
  } else {
    VXS_TRY(load_meta(container));
    const auto line = find_meta_line(container.meta.bytes(), found.name);
    if (!line) return damaged("corrupt tree: missing .meta entry for " + found.name);
    container.meta.replace(line->offset, line->size, {});
    container.meta_dirty = true;
  }
  erase_entry(container.tree, *found.entry);
  --container.child_count;
  mark_dirty(container);
  if (container.is_bucket && container.child_count == 0) {
    ShadowDir& directory = *found.directory;
    const std::string bucket = container.name;
    if (const auto entry = find_entry(directory.tree.bytes(), bucket)) {
      erase_entry(directory.tree, *entry);
      --directory.child_count;
    }
    mark_dirty(directory);
    drop_child(directory, bucket);
  }
  return ChangeInfo{};
}

Result<void> ShadowTree::replace_permissions(ShadowDir& dir, std::string_view name,
                                             std::string_view text) {
  VXS_TRY(load_meta(dir));
  const auto line = find_meta_line(dir.meta.bytes(), name);
  if (!line) return damaged("corrupt tree: missing .meta entry for " + std::string(name));
  const auto offset = static_cast<std::size_t>(line->permissions.data() - dir.meta.bytes().data());
  dir.meta.replace(offset, line->permissions.size(), text);
  dir.meta_dirty = true;
  mark_dirty(dir);
  return {};
}

Result<void> ShadowTree::set_special(const Change& change) {
  const auto special = VXS_TRY(child(*root_, ".special"));
  if (special == nullptr) return damaged("corrupt tree: missing .special directory");
  const auto entry = find_entry(special->tree.bytes(), change.path.substr(1));
  if (!entry) return rejected(apply_error(change, "unknown special node"));
  const std::string text = permissions_text(change.perms) + '\n';
  const ObjectId id = objects_.hasher().hash(ObjectType::kBlob, text);
  objects_.pack().add(id, ObjectType::kBlob, text);
  patch_entry(special->tree, *entry, EntryMode::kFile, id);
  mark_dirty(*special);
  return {};
}

Result<ShadowDir*> ShadowTree::containing_directory(std::string_view git_path,
                                                    bool create_missing) {
  ShadowDir* dir = root_.get();
  for (std::size_t slash = git_path.find('/'); slash != std::string_view::npos;
       slash = git_path.find('/')) {
    const std::string_view name = git_path.substr(0, slash);
    git_path.remove_prefix(slash + 1);
    auto subdir = child(*dir, name);
    if (!subdir) return subdir;
    if (*subdir == nullptr && !create_missing) return nullptr;
    dir = *subdir == nullptr ? &make_child(*dir, std::string(name)) : *subdir;
  }
  return dir;
}

Result<ObjectId> ShadowTree::find_object(std::string_view git_path) {
  const auto dir = VXS_TRY(containing_directory(git_path, false));
  if (dir == nullptr) return ObjectId{};
  const auto entry = find_entry(dir->tree.bytes(), git_path.substr(git_path.rfind('/') + 1));
  return entry ? entry->id : ObjectId{};
}

Result<void> ShadowTree::link_object(std::string_view git_path, EntryMode mode,
                                     const ObjectId& id) {
  if (id.is_null()) return {};
  const auto dir = VXS_TRY(containing_directory(git_path, true));
  insert_entry(dir->tree, mode, git_path.substr(git_path.rfind('/') + 1), id);
  ++dir->child_count;
  mark_dirty(*dir);
  return {};
}

Result<std::string> ShadowTree::read_file(std::string_view git_path) {
  const ObjectId id = VXS_TRY(find_object(git_path));
  std::string text;
  if (!id.is_null()) VXS_TRY(objects_.read(id, ObjectType::kBlob, text));
  return text;
}

Result<void> ShadowTree::write_file(std::string_view git_path, std::string_view text) {
  const auto found = VXS_TRY(containing_directory(git_path, !text.empty()));
  ShadowDir* dir = found;
  if (dir == nullptr) return {};
  std::string name(git_path.substr(git_path.rfind('/') + 1));
  const auto entry = find_entry(dir->tree.bytes(), name);
  if (!text.empty()) {
    const ObjectId id = objects_.hasher().hash(ObjectType::kBlob, text);
    objects_.pack().add(id, ObjectType::kBlob, text);
    if (entry) {
      patch_entry(dir->tree, *entry, EntryMode::kFile, id);
    } else {
      insert_entry(dir->tree, EntryMode::kFile, name, id);
      ++dir->child_count;
    }
    mark_dirty(*dir);
    return {};
  }
  for (auto removed = entry; removed; removed = find_entry(dir->tree.bytes(), name)) {
    erase_entry(dir->tree, *removed);
    --dir->child_count;
    mark_dirty(*dir);
    if (!dir->tree.bytes().empty() || dir->parent == nullptr) break;
    name = dir->name;
    dir = dir->parent;
    drop_child(*dir, name);
  }
  return {};
}

Result<ChangeInfo> ShadowTree::set_permissions(const Change& change) {
  Result<void> result;
  const std::string text = permissions_text(change.perms);
  if (protocol::is_special(change.path)) {
    result = set_special(change);
  } else if (change.path == "/") {
    result = replace_permissions(*root_, ".", text);
  } else {
    auto found = VXS_TRY(locate(change.path));
    if (!found.entry) return rejected(apply_error(change, "node does not exist"));
    if (found.entry->mode == EntryMode::kDirectory) {
      const auto subdir = VXS_TRY(child(*found.container, found.name));
      result = replace_permissions(*subdir, ".", text);
    } else {
      result = replace_permissions(*found.container, found.name, text);
    }
  }
  if (!result) return tl::unexpected(result.error());
  return ChangeInfo{};
}

}  // namespace vxs::store
