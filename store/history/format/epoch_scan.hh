// Finds the complete commits of an epoch from its packs alone.
//
// A commit is published in the same pack as the objects that it adds. It is therefore complete if
// the epoch has it and all its ancestors, back to the copy with which the epoch starts.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "store/base/env.hh"
#include "store/history/format/epochs.hh"

namespace vxs::store {

class ObjectStore;

/// Returns the paths, without a suffix, of an epoch's packs that have both their files. `names` is
/// the sorted result of RepositoryFiles::pack_names().
[[nodiscard]] std::vector<std::string> packs_of_epoch(const RepositoryFiles& files,
                                                      std::span<const std::string> names,
                                                      const Epoch& epoch);

/// Holds about 200 bytes for each commit of the epoch.
class EpochScan {
 public:
  /// Reads the undamaged commits in `packs` (packs_of_epoch()). `objects` must outlive the result.
  /// Error: kIo.
  [[nodiscard]] static Result<EpochScan> read(Env& env, ObjectStore& objects,
                                              std::vector<std::string> packs);

  /// The first parent of the oldest commit of `main`, or the null ID.
  [[nodiscard]] ObjectId oldest_parent() const;
  /// Returns the oldest commits, if the packs have their whole tree. Error: kIo.
  [[nodiscard]] Result<std::optional<EpochBoundary>> find_start(Env& env) const;
  /// Determines the complete commits. An adopted epoch also starts at the commits in `shallow`.
  void mark_complete(const Epoch& epoch, const std::set<ObjectId>& shallow);

  [[nodiscard]] bool is_complete(const ObjectId& id) const;
  [[nodiscard]] bool is_incomplete(const ObjectId& id) const {
    return commits_.contains(id) && !is_complete(id);
  }
  /// Returns true if `id`, which may be missing, is the first parent of a commit in the packs.
  [[nodiscard]] bool has_child_of(const ObjectId& id) const;
  /// Returns the newest complete commit of each branch, or that in `preferred` if it is complete.
  [[nodiscard]] EpochBoundary end(const BranchHeads& preferred) const;
  /// The highest sequence number on a branch, including the incomplete commits.
  [[nodiscard]] Seq newest_seq(BranchIndex branch) const;

 private:
  struct Commit {
    BranchIndex branch = kMainBranch;
    ObjectId tree{};
    std::vector<ObjectId> parents{};
    Seq seq = 0;
    std::int64_t time_us = 0;
    bool is_transaction = false;  ///< It is a second parent, and thus never a head.
    std::size_t depth = 0;        ///< 1 for the start of the epoch; 0 if it is incomplete.
  };

  EpochScan(ObjectStore& objects, std::vector<std::string> packs)
      : objects_(&objects), packs_(std::move(packs)) {}
  [[nodiscard]] ObjectId oldest(BranchIndex branch) const;
  [[nodiscard]] EpochBoundary boundary_at(const BranchHeads& heads) const;

  ObjectStore* objects_;
  std::vector<std::string> packs_;
  std::map<ObjectId, Commit> commits_;
};

}  // namespace vxs::store
