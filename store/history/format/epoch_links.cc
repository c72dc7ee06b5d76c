#include "store/history/format/epoch_links.hh"

#include <vector>

#include "store/base/numbers.hh"
#include "store/history/git/object_store.hh"
#include "store/history/git/repository_files.hh"

namespace vxs::store {

Result<EpochLinks> link_epochs(RepositoryFiles& files, ObjectStore& objects,
                               std::span<const Epoch> epochs) {
  std::string text;
  const auto parents_of = [&](const ObjectId& id) {
    const auto commit = objects.read_commit(id, text);
    return commit ? commit->parents : std::vector<ObjectId>();
  };
  const auto has_parent = [&](const ObjectId& id) {
    const auto parents = parents_of(id);
    return !parents.empty() && objects.read_commit(parents[0], text);
  };
  EpochLinks links;
  std::set<ObjectId> adopted;
  Epoch previous;
  for (const Epoch& epoch : epochs) {
    if (epoch.is_set_aside) continue;
    if (epoch.is_adopted) adopted = VXS_TRY(files.read_shallow());
    for (const BranchIndex branch : kBranches) {
      const ObjectId& start = epoch.start.heads[branch];
      const ObjectId& end = previous.end.heads[branch];
      // A copy fills its holes.
      if (start == end && adopted.contains(start) && has_parent(start)) adopted.erase(start);
      if (start == end) continue;
      // The snapshot that follows an incomplete epoch continues from its last complete commit.
      if (epoch.number == previous.number + 1 && !start.is_null() &&
          parents_of(start) == std::vector{end})
        continue;
      if (!start.is_null()) links.shallow.insert(start);
      if (!end.is_null())
        links.refs[epoch_ref_prefix(branch) + std::to_string(previous.number)] = end;
    }
    previous = epoch;
  }
  links.shallow.merge(adopted);
  return links;
}

EpochNumber epoch_of_ref(std::string_view name) noexcept {
  return parse_integer<EpochNumber>(name.substr(name.rfind('/') + 1)).value_or(0);
}

}  // namespace vxs::store
