#include "store/history/shadow/shadow_dir.hh"

#include <algorithm>
#include <cassert>
#include <iterator>

#include "store/history/format/git_path.hh"

namespace vxs::store {
namespace {

auto child_lower_bound(const std::vector<std::unique_ptr<ShadowDir>>& children,
                       std::string_view name) noexcept {
  return std::ranges::lower_bound(children, name, {}, [](const std::unique_ptr<ShadowDir>& child) {
    return std::string_view(child->name);
  });
}

}  // namespace

ShadowDir::ShadowDir(std::string git_name, ShadowDir* parent_dir)
    : name(std::move(git_name)),
      parent(parent_dir),
      depth(parent_dir == nullptr ? 0 : parent_dir->depth + 1),
      bucket_bytes(parent_dir == nullptr ? 0 : parent_dir->bucket_bytes),
      is_bucket(is_bucket_name(name)) {
  if (is_bucket) bucket_bytes += name.size() + 1;
}

ShadowDir::~ShadowDir() {
  std::vector<std::unique_ptr<ShadowDir>> pending = std::move(children);
  while (!pending.empty()) {
    const std::unique_ptr<ShadowDir> last = std::move(pending.back());
    pending.pop_back();
    std::ranges::move(last->children, std::back_inserter(pending));
    last->children.clear();
  }
}

ShadowDir* ShadowDir::find_child(std::string_view git_name) const noexcept {
  const auto it = child_lower_bound(children, git_name);
  return it != children.end() && (*it)->name == git_name ? it->get() : nullptr;
}

ShadowDir& ShadowDir::add_child(std::unique_ptr<ShadowDir> child) {
  assert(find_child(child->name) == nullptr);
  const auto it = child_lower_bound(children, child->name);
  return **children.insert(it, std::move(child));
}

std::unique_ptr<ShadowDir> ShadowDir::take_child(std::string_view git_name) {
  const auto it = child_lower_bound(children, git_name);
  if (it == children.end() || (*it)->name != git_name) return nullptr;
  const auto position = children.begin() + (it - children.cbegin());
  std::unique_ptr<ShadowDir> child = std::move(*position);
  children.erase(position);
  return child;
}

bool ShadowDir::write(PackBuilder& pack, ObjectHasher& hasher) {
  assert(std::ranges::none_of(children, [](const auto& child) { return child->dirty; }));
  if (meta_dirty) {
    const auto entry = find_entry(tree.bytes(), ".meta");
    if (meta.bytes().empty()) {
      if (entry) erase_entry(tree, *entry);
      meta = ObjectBuffer{};
    } else {
      meta.write(ObjectType::kBlob, pack, hasher);
      if (entry) {
        patch_entry(tree, *entry, EntryMode::kFile, meta.id());
      } else {
        insert_entry(tree, EntryMode::kFile, ".meta", meta.id());
      }
    }
    meta_dirty = false;
  }
  if (tree.write(ObjectType::kTree, pack, hasher) && parent != nullptr) {
    const auto entry = entry_layout_version == parent->tree.layout_version()
                           ? entry_at(parent->tree.bytes(), entry_offset)
                           : find_entry(parent->tree.bytes(), name);
    if (!entry) return false;
    entry_offset = entry->offset;
    entry_layout_version = parent->tree.layout_version();
    patch_entry(parent->tree, *entry, EntryMode::kDirectory, tree.id());
  }
  dirty = false;
  return true;
}

std::size_t ShadowDir::memory() const noexcept {
  constexpr std::size_t kAllocationOverhead = 5 * 16;  // malloc overhead
  return sizeof *this + kAllocationOverhead + name.capacity() + tree.bytes().capacity() +
         meta.bytes().capacity() + children.capacity() * sizeof(std::unique_ptr<ShadowDir>);
}

}  // namespace vxs::store
