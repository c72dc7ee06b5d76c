#include "store/history/shadow/snapshot_builder.hh"

#include <algorithm>
#include <memory>
#include <string>
#include <vector>

#include "protocol/path.hh"
#include "store/base/result.hh"
#include "store/history/format/git_path.hh"

namespace vxs::store {
namespace {

/// The old tree is read once, so the cache only has to hold the deepest possible path.
constexpr std::size_t kSnapshotCacheBytes = 2U << 20U;

class SnapshotBuilder {
 public:
  SnapshotBuilder(Seq seq, ShadowTree& old, ObjectStore& objects, std::size_t cache_bytes,
                  const std::function<bool(DomId owner)>& should_omit)
      : seq_(seq),
        old_(old),
        objects_(objects),
        cache_bytes_(std::min(cache_bytes, kSnapshotCacheBytes)),
        should_omit_(should_omit) {}

  Result<ObjectId> build(const Tree& tree) {
    Result<void> result;
    tree.walk([&](std::string_view path, const Node& node) {
      result = path == "/" ? add_root(node) : add_node(path, node);
      if (old_.memory() > cache_bytes_) old_.trim(cache_bytes_);
      if (result && objects_.pack().failure()) result = tl::unexpected(*objects_.pack().failure());
      return result.has_value();
    });
    while (result && open_.size() > 1) result = close();
    if (result) result = add_special(tree);
    if (result) result = close();
    if (!result) return tl::unexpected(result.error());
    return root_->tree.id();
  }

 private:
  // A directory whose children are being added.
  struct OpenDirectory {
    ShadowDir* dir = nullptr;
    std::string path;  // with a trailing slash
    CreationKey last_key;
  };
  // The state of a node in the old tree.
  struct OldNode {
    ShadowTree::Lookup found;
    ShadowDir* directory = nullptr;  // nullptr unless the node was a directory
    CreationKey key;
    bool exists = false;
    ObjectId value;
  };

  Result<OldNode> look_up(std::string_view path) {
    OldNode old_node;
    ShadowDir* meta_dir = nullptr;
    std::string_view meta_name = ".";
    if (path != "/") {
      old_node.found = VXS_TRY(old_.locate(path));
      if (!old_node.found.entry) return old_node;
      old_node.value = old_node.found.entry->id;
      meta_dir = old_node.found.container;
      meta_name = old_node.found.name;
    }
    if (path == "/" || old_node.found.entry->mode == EntryMode::kDirectory) {
      const auto directory = VXS_TRY(old_.find_directory(path));
      old_node.directory = meta_dir = directory;
      meta_name = ".";
      const auto value = find_entry(meta_dir->tree.bytes(), ".value");
      old_node.value = value ? value->id : ObjectId{};
    }
    VXS_TRY(old_.load_meta(*meta_dir));
    const auto line = find_meta_line(meta_dir->meta.bytes(), meta_name);
    if (!line) return damaged("corrupt tree: missing .meta entry for " + std::string(meta_name));
    old_node.key = line->created;
    old_node.exists = true;
    return old_node;
  }

  // An existing node keeps its creation key as long as the siblings' keys stay in ascending order.
  CreationKey next_key(const OldNode& old_node, CreationKey& last) {
    if (old_node.exists && old_node.key > last) return last = old_node.key;
    if (last.seq == seq_) next_number_ = std::max(next_number_, last.number + 1);
    return last = {seq_, next_number_++};
  }

  static std::string format_node_permissions(const Node& node) {
    return format_permissions(node.perms()->entries());
  }

  StoredValue put_value(std::string_view path, const Node& node, const OldNode& old_node) {
    // Do not omit a value that the history already contains.
    const auto is_new = [&] {
      const std::string text = std::string(node.value()) + '\n';
      return objects_.hasher().hash(ObjectType::kBlob, text) != old_node.value;
    };
    old_.set_omit_values(should_omit_(node.perms()->owner()) && is_new());
    const StoredValue value = old_.put_value(path, node.value(), old_node.value);
    old_.set_omit_values(false);
    return value;
  }

  void fill_directory(ShadowDir& dir, std::string_view path, const Node& node,
                      const OldNode& old_node, const CreationKey& key) {
    const bool was_fanned_out = old_node.directory != nullptr && old_node.directory->is_fanned_out;
    dir.is_fanned_out =
        was_fanned_out || is_always_fanned_out(path) ||
        (node.child_count() > kMaxFlatChildren && dir.bucket_bytes <= kMaxBucketBytes);
    std::string meta;
    append_meta_line(
        meta, {.name = ".",
               .created = key,
               .permissions = format_node_permissions(node),
               .with_layout = path == "/",
               .fanned_out = dir.is_fanned_out,
               .full_name = node.name().size() > kMaxPlainName ? node.name() : std::string_view{}});
    if (old_node.directory != nullptr) set_known_ids(dir, *old_node.directory);
    dir.meta.replace(0, 0, meta);
    if (!node.value().empty()) {
      const StoredValue value = put_value(path, node, old_node);
      insert_entry(dir.tree, value.mode, ".value", value.id);
    }
    std::string prefix(path);
    if (prefix.back() != '/') prefix += '/';
    open_.push_back({&dir, std::move(prefix), {}});
  }

  // Writes the innermost open directory, which is now complete, and frees it.
  Result<void> close() {
    ShadowDir& dir = *open_.back().dir;
    open_.pop_back();
    while (!dir.children.empty()) {  // only buckets and .special are still unwritten
      VXS_TRY(write(*dir.children.back()));
    }
    return write(dir);
  }

  Result<void> write(ShadowDir& dir) {
    dir.meta_dirty = true;
    if (!dir.write(objects_.pack(), objects_.hasher())) {
      return damaged("corrupt tree: missing entry in directory '" + dir.name + "'");
    }
    if (dir.parent != nullptr) (void)dir.parent->take_child(std::string(dir.name));
    return {};
  }

  static void set_known_ids(ShadowDir& dir, const ShadowDir& old_node) noexcept {
    dir.tree.set_known_id(old_node.tree.id());
    dir.meta.set_known_id(old_node.meta.id());
  }

  static ShadowDir& add_directory(ShadowDir& parent, std::string name, const ObjectId& expected) {
    insert_entry(parent.tree, EntryMode::kDirectory, name, expected);
    if (!name.starts_with('.')) ++parent.child_count;
    return parent.add_child(std::make_unique<ShadowDir>(std::move(name), &parent));
  }

  ShadowDir& container_for(ShadowDir& dir, std::string_view name, const OldNode& old_node) {
    if (!dir.is_fanned_out) return dir;
    const std::string bucket = bucket_name(name);
    if (ShadowDir* existing = dir.find_child(bucket)) return *existing;
    const ShadowDir* old = old_node.found.container;
    if (old != nullptr && old->name != bucket) old = nullptr;
    ShadowDir& created = add_directory(dir, bucket, old == nullptr ? ObjectId{} : old->tree.id());
    if (old != nullptr) set_known_ids(created, *old);
    return created;
  }

  Result<void> add_root(const Node& node) {
    const auto old_node = VXS_TRY(look_up("/"));
    root_ = std::make_unique<ShadowDir>("", nullptr);
    fill_directory(*root_, "/", node, old_node, old_node.key);
    return {};
  }

  Result<void> add_node(std::string_view path, const Node& node) {
    const std::string_view name = node.name();
    const std::string_view parent_path = path.substr(0, path.size() - name.size());
    while (open_.back().path != parent_path) {
      VXS_TRY(close());
    }
    OpenDirectory& parent = open_.back();
    const auto old_node = VXS_TRY(look_up(path));
    const CreationKey key = next_key(old_node, parent.last_key);
    ShadowDir& container = container_for(*parent.dir, name, old_node);
    if (node.child_count() > 0 || old_node.directory != nullptr) {
      const ObjectId expected =
          old_node.directory == nullptr ? ObjectId{} : old_node.directory->tree.id();
      fill_directory(add_directory(container, git_name(name), expected), path, node, old_node, key);
      return {};
    }
    const StoredValue value = put_value(path, node, old_node);
    const std::string stored_name = git_name(name);
    insert_entry(container.tree, value.mode, stored_name, value.id);
    ++container.child_count;
    std::string line;
    append_meta_line(line, {.name = stored_name,
                            .created = key,
                            .permissions = format_node_permissions(node),
                            .with_layout = false,
                            .fanned_out = false,
                            .full_name = stored_name == name ? std::string_view{} : name});
    container.meta.replace(container.meta.bytes().size(), 0, line);
    return {};
  }

  Result<void> add_special(const Tree& tree) {
    ShadowDir& special = add_directory(*root_, ".special", {});
    for (const std::string_view name : {"@introduceDomain", "@releaseDomain"}) {
      const Node* node = tree.find(name);
      if (node == nullptr)
        return rejected("cannot write snapshot: missing special node " + std::string(name));
      const std::string text = format_node_permissions(*node) + '\n';
      const ObjectId id = objects_.hasher().hash(ObjectType::kBlob, text);
      objects_.pack().add(id, ObjectType::kBlob, text);
      insert_entry(special.tree, EntryMode::kFile, name.substr(1), id);
    }
    return {};
  }

  Seq seq_;
  ShadowTree& old_;
  ObjectStore& objects_;
  std::size_t cache_bytes_;
  const std::function<bool(DomId owner)>& should_omit_;
  std::unique_ptr<ShadowDir> root_;
  std::vector<OpenDirectory> open_;
  std::uint64_t next_number_ = 0;
};

}  // namespace

Result<ObjectId> build_snapshot(const Tree& tree, Seq seq, ShadowTree& old, ObjectStore& objects,
                                std::size_t cache_bytes,
                                const std::function<bool(DomId owner)>& should_omit) {
  return SnapshotBuilder(seq, old, objects, cache_bytes, should_omit).build(tree);
}

}  // namespace vxs::store
