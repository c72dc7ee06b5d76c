#include "store/history/tree_copy.hh"

#include <algorithm>
#include <utility>
#include <vector>

#include "store/history/tree_text.hh"

namespace vxs::store {
namespace {

/// An object to copy, and the object that was previously at the same path.
struct ToCopy {
  ObjectId id, before;
  bool is_tree = false;
};

/// Appends to `pending` the entries of `current` that differ from `previous`. Both trees are in
/// Git's sort order.
void compare(std::string_view now, std::string_view before, std::vector<ToCopy>& steps) {
  const auto is_tree = [](const TreeEntry& entry) { return entry.mode == EntryMode::kDirectory; };
  std::size_t at = 0;
  auto old = entry_at(before, 0);
  while (const auto entry = entry_at(now, at)) {
    at += entry->size;
    while (old && comes_before(old->name, is_tree(*old), entry->name, is_tree(*entry))) {
      old = entry_at(before, old->at + old->size);
    }
    const bool is_same = old && old->name == entry->name && is_tree(*old) == is_tree(*entry);
    if (is_same && old->id == entry->id) continue;
    steps.push_back({entry->id, is_same ? old->id : ObjectId{}, is_tree(*entry)});
  }
}

}  // namespace

DeltaBase delta_base(const PackPlace& place, std::string_view now, std::string_view before) {
  DeltaBase base{place, before.size(), 0, 0};
  const std::size_t shorter = std::min(now.size(), before.size());
  base.prefix = static_cast<std::size_t>(std::ranges::mismatch(now, before).in1 - now.begin());
  const std::size_t most = shorter - base.prefix;
  while (base.suffix < most &&
         now[now.size() - 1 - base.suffix] == before[before.size() - 1 - base.suffix]) {
    ++base.suffix;
  }
  return base;
}

HistoryResult<void> copy_tree(ObjectStore& objects, PackBuilder& to, const ObjectId& tree,
                              const ObjectId& before) {
  if (tree == before) return {};
  std::vector<ToCopy> steps{{tree, before, true}};
  std::string now;
  std::string old;
  while (!steps.empty()) {
    const ToCopy step = steps.back();
    steps.pop_back();
    // Its descendants were either copied along with it or already present.
    if (to.find(step.id)) continue;
    const ObjectType type = step.is_tree ? ObjectType::kTree : ObjectType::kBlob;
    if (auto read = objects.read(step.id, type, now); !read) return read;
    const auto place = to.find(step.before);
    old.clear();
    if (!step.before.is_null() && (step.is_tree || place)) {
      if (auto read = objects.read(step.before, type, old); !read) return read;
    }
    const DeltaBase base = place ? delta_base(*place, now, old) : DeltaBase{};
    to.add(step.id, type, now, place ? &base : nullptr);
    if (to.failure()) return io_failed(*to.failure());
    if (step.is_tree) compare(now, old, steps);
  }
  return {};
}

}  // namespace vxs::store
