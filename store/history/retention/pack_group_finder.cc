#include "store/history/retention/pack_group_finder.hh"

#include <algorithm>
#include <array>

#include "store/base/result.hh"
#include "store/history/format/epochs.hh"

namespace vxs::store {
namespace {

/// Each kind of pack group depends on the kinds listed before it and expires earlier than they do.
/// Two more kinds rank after these: the current group of `main`, which depends on all of them, and
/// then pin groups, on which nothing depends.
constexpr std::array<std::string_view, 3> kGroupsByRank{kHourRollup, kMinuteRollup,
                                                        kEpochGroupPrefix};

std::size_t group_rank(std::string_view group) noexcept {
  const auto it = std::ranges::find_if(
      kGroupsByRank, [group](std::string_view name) { return group.starts_with(name); });
  const auto rank = static_cast<std::size_t>(it - kGroupsByRank.begin());
  return group.starts_with(kPinGroupPrefix) ? rank + 1 : rank;
}

}  // namespace

Result<void> PackGroupFinder::reload() {
  initialise_libgit2();
  groups_.clear();
  for (const auto& [pack, name] : compactor_.packs()) {
    auto group = std::ranges::find(groups_, name, &Group::name);
    if (group == groups_.end()) {
      git_odb* odb = nullptr;
      if (git_odb_new(&odb) != 0)
        return damaged(std::string("cannot create object database: ") + git_last_message());
      group = groups_.insert(group, {name, GitOdb(odb)});
    }
    const std::string index = files_.path() + "/objects/pack/" + pack + ".idx";
    git_odb_backend* backend = nullptr;
    // Skip a corrupt pack, because its commits cannot be read anyway.
    if (git_odb_backend_one_pack(&backend, index.c_str()) != 0) continue;
    if (git_odb_add_backend(group->objects.get(), backend, 1) != 0) {
      return damaged("cannot open " + index + ": " + git_last_message());
    }
  }
  std::ranges::stable_sort(groups_, {}, [](const Group& group) { return group_rank(group.name); });
  return {};
}

Result<std::optional<std::string>> PackGroupFinder::find(const ObjectId& commit) {
  const git_oid oid = to_git(commit);
  const auto has_commit = [&oid](const Group& group) {
    return git_odb_exists(group.objects.get(), &oid) == 1;
  };
  auto found = std::ranges::find_if(groups_, has_commit);
  if (found == groups_.end()) {  // packs may have been added or merged since the last reload
    VXS_TRY(reload());
    found = std::ranges::find_if(groups_, has_commit);
  }
  if (found == groups_.end()) return std::optional<std::string>();
  const auto first = std::ranges::find(groups_, group_rank(found->name),
                                       [](const Group& group) { return group_rank(group.name); });
  std::rotate(first, found, found + 1);
  return std::optional(first->name);
}

Result<bool> PackGroupFinder::contains(std::string_view pack_group, const ObjectId& commit) {
  VXS_TRY(groups_.empty() ? reload() : Result<void>{});
  const auto found = std::ranges::find(groups_, pack_group, &Group::name);
  const git_oid oid = to_git(commit);
  return found != groups_.end() && git_odb_exists(found->objects.get(), &oid) == 1;
}

}  // namespace vxs::store
