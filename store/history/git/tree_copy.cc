#include "store/history/git/tree_copy.hh"

#include <string>
#include <utility>
#include <vector>

#include "store/history/git/tree_object.hh"

namespace vxs::store {

Result<void> copy_tree(ObjectStore& objects, const ObjectId& tree) {
  PackBuilder& pack = objects.pack();
  std::vector<std::pair<ObjectId, ObjectType>> pending{{tree, ObjectType::kTree}};
  std::string text;
  while (!pending.empty()) {
    const auto [id, type] = pending.back();
    pending.pop_back();
    if (pack.find(id)) continue;
    VXS_TRY(objects.read(id, type, text));
    pack.add(id, type, text);
    if (pack.failure()) return tl::unexpected(*pack.failure());
    const auto add_entry = [&pending](const TreeEntry& entry) {
      const bool is_tree = entry.mode == EntryMode::kDirectory;
      pending.emplace_back(entry.id, is_tree ? ObjectType::kTree : ObjectType::kBlob);
    };
    if (type == ObjectType::kTree && !for_each_entry(text, add_entry)) {
      return damaged("cannot parse tree " + id.hex());
    }
  }
  return {};
}

}  // namespace vxs::store
