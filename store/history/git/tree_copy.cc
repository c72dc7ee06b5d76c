#include "store/history/git/tree_copy.hh"

#include <algorithm>
#include <utility>
#include <vector>

#include "store/base/result.hh"
#include "store/history/git/tree_object.hh"

namespace vxs::store {
namespace {

/// An object to copy, and the object that was previously at the same path.
struct CopyItem {
  ObjectId id, previous;
  bool is_tree = false;
};

/// Appends to `pending` the entries of `current` that differ from `previous`. Both trees are in
/// Git's sort order.
void diff_trees(std::string_view current, std::string_view previous,
                std::vector<CopyItem>& pending) {
  const auto is_tree = [](const TreeEntry& entry) { return entry.mode == EntryMode::kDirectory; };
  std::size_t offset = 0;
  auto old = entry_at(previous, 0);
  while (const auto entry = entry_at(current, offset)) {
    offset += entry->size;
    while (old && comes_before(old->name, is_tree(*old), entry->name, is_tree(*entry))) {
      old = entry_at(previous, old->offset + old->size);
    }
    const bool same_path = old && old->name == entry->name && is_tree(*old) == is_tree(*entry);
    if (same_path && old->id == entry->id) continue;
    pending.push_back({entry->id, same_path ? old->id : ObjectId{}, is_tree(*entry)});
  }
}

}  // namespace

DeltaBase delta_base(const PackLocation& location, std::string_view current,
                     std::string_view previous) {
  DeltaBase base{location, previous.size(), 0, 0};
  const std::size_t shorter = std::min(current.size(), previous.size());
  base.prefix =
      static_cast<std::size_t>(std::ranges::mismatch(current, previous).in1 - current.begin());
  const std::size_t max_suffix = shorter - base.prefix;
  while (base.suffix < max_suffix &&
         current[current.size() - 1 - base.suffix] == previous[previous.size() - 1 - base.suffix]) {
    ++base.suffix;
  }
  return base;
}

Result<void> copy_tree(ObjectStore& objects, PackBuilder& pack, const ObjectId& tree,
                       const ObjectId& previous) {
  if (tree == previous) return {};
  std::vector<CopyItem> pending{{tree, previous, true}};
  std::string current;
  std::string old;
  while (!pending.empty()) {
    const CopyItem item = pending.back();
    pending.pop_back();
    // If the object is already in the pack, its descendants need no copying either.
    if (pack.find(item.id)) continue;
    const ObjectType type = item.is_tree ? ObjectType::kTree : ObjectType::kBlob;
    VXS_TRY(objects.read(item.id, type, current));
    const auto location = pack.find(item.previous);
    old.clear();
    if (!item.previous.is_null() && (item.is_tree || location)) {
      VXS_TRY(objects.read(item.previous, type, old));
    }
    const DeltaBase base = location ? delta_base(*location, current, old) : DeltaBase{};
    pack.add(item.id, type, current, location ? &base : nullptr);
    if (pack.failure()) return tl::unexpected(*pack.failure());
    if (item.is_tree) diff_trees(current, old, pending);
  }
  return {};
}

}  // namespace vxs::store
