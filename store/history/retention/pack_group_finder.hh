// Determines which pack group a commit belongs to by looking it up in the packs. A commit can be in
// several groups, because identical commits have the same ID. For example, a snapshot that is the
// root commit of `main` is also the root commit of both rollup branches. In a clone, the pack group
// of `main` also contains every commit of `rollup/1m`.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "store/base/result.hh"
#include "store/history/git/git_handles.hh"
#include "store/history/git/repository_files.hh"
#include "store/history/retention/pack_compactor.hh"

namespace vxs::store {

class PackGroupFinder {
 public:
  /// `files` and `compactor` must outlive this object. Not thread-safe.
  PackGroupFinder(const RepositoryFiles& files, const PackCompactor& compactor)
      : files_(files), compactor_(compactor) {}

  /// Returns the commit's pack group ("" for the current group of `main`), or nullopt if it is in
  /// no live pack because it has expired or is not published yet. If the commit is in several
  /// groups, returns the first group in this order: `rollup/1h`, `rollup/1m`, epoch, `main`, pin.
  /// Later groups in that order may depend on objects in earlier groups. Error: kDamaged.
  [[nodiscard]] Result<std::optional<std::string>> find(const ObjectId& commit);
  /// Returns true if the commit is in `pack_group`, whether or not it is also in others. Error:
  /// kDamaged.
  [[nodiscard]] Result<bool> contains(std::string_view pack_group, const ObjectId& commit);

 private:
  struct Group {
    std::string name;
    GitOdb objects;
  };

  Result<void> reload();

  const RepositoryFiles& files_;
  const PackCompactor& compactor_;
  // In the order in which find() searches them. Among groups of equal rank, the most recent match
  // comes first.
  std::vector<Group> groups_;
};

}  // namespace vxs::store
