#include "store/history/retention/outdated_list.hh"

#include <algorithm>
#include <map>
#include <set>

#include "store/history/format/commit_message.hh"
#include "store/history/format/newest_seq.hh"

namespace vxs::store {
namespace {

/// The commits of both branches in the packs of one epoch.
struct ScannedEpoch {
  struct Commit {
    BranchIndex branch = kMainBranch;
    ObjectId parent{};
    Seq seq = 0;
    std::int64_t time_us = 0;
  };
  std::map<ObjectId, Commit> commits;
  EpochBoundary start, end;

  void set_head(EpochBoundary& boundary, const ObjectId& id) const {
    const Commit& commit = commits.at(id);
    boundary.heads[commit.branch] = id;
    if (commit.branch == kMainBranch) boundary = {commit.seq, commit.time_us, boundary.heads};
  }

  void find_boundaries() {
    std::set<ObjectId> parents;
    for (const auto& [id, commit] : commits) parents.insert(commit.parent);
    // A branch has several tips if a crash has left unpublished commits.
    for (const auto& [id, commit] : commits) {
      const ObjectId& best = end.heads[commit.branch];
      if (!parents.contains(id) && (best.is_null() || commit.seq > commits.at(best).seq))
        set_head(end, id);
    }
    for (ObjectId id : end.heads) {
      for (; commits.contains(id); id = commits.at(id).parent) set_head(start, id);
    }
    // A branch that was created during the epoch is not part of its start.
    ObjectId& failed = start.heads[kFailedBranch];
    if (failed != end.heads[kFailedBranch] && commits.at(failed).parent.is_null()) failed = {};
  }
};

Result<ScannedEpoch> scan_epoch(RepositoryFiles& files, ObjectStore& objects, const Epoch& epoch) {
  const ObjectId empty_tree = objects.hasher().hash(ObjectType::kTree, "");
  ScannedEpoch scanned;
  std::vector<ObjectId> transactions;
  const auto add = [&](const ObjectId& id, const ParsedCommit& commit) {
    scanned.commits[id] = {.branch = commit.tree == empty_tree ? kFailedBranch : kMainBranch,
                           .parent = commit.parents.empty() ? ObjectId{} : commit.parents[0],
                           .seq = newest_seq_trailer(commit.message),
                           .time_us = time_trailer(commit.message).value_or(0)};
    if (commit.parents.size() > 1) transactions.push_back(commit.parents[1]);
  };
  VXS_TRY(visit_readable_commits(files, objects, epoch, add));
  for (const ObjectId& id : transactions) scanned.commits.erase(id);
  scanned.find_boundaries();
  return scanned;
}

/// Moves the branches to `heads`, unless a fetch has taken them further.
Result<void> advance_branches(RepositoryFiles& files, ObjectStore& objects,
                              const BranchHeads& heads) {
  const auto seq_of = [&objects](const ObjectId& id) {
    std::string text;
    return objects.read_commit(id, text) ? newest_seq_trailer(text) : 0;
  };
  for (const BranchIndex branch : kBranches) {
    const ObjectId old = files.read_ref(branch_ref(branch)).value_or(ObjectId{});
    if (!heads[branch].is_null() && seq_of(old) <= seq_of(heads[branch]))
      VXS_TRY(files.write_ref(branch_ref(branch), heads[branch]));
  }
  return {};
}

Result<void> append_epoch(RepositoryFiles& files, ObjectStore& objects, std::vector<Epoch>& epochs,
                          EpochNumber number, const ScannedEpoch& scanned) {
  Epoch& last = epochs.back();
  const ScannedEpoch previous = VXS_TRY(scan_epoch(files, objects, last));
  last.end = previous.end;
  for (const ObjectId& id : scanned.start.heads) {
    if (previous.commits.contains(id)) previous.set_head(last.end, id);
  }
  if (last.end.time_us > last.dates.newest_us) last.dates.extend_to(last.end.time_us);

  Epoch next{.number = number, .start = scanned.start, .tree_bytes = last.tree_bytes};
  next.dates.add(next.start.time_us, std::max(next.start.time_us, last.dates.last_recorded_us));
  // An adopted epoch does not start with a copy, so it needs the older packs.
  const ObjectId& first = scanned.start.heads[kMainBranch];
  std::string text;
  if (!previous.commits.contains(first) &&
      objects.read_commit(scanned.commits.at(first).parent, text)) {
    next.is_adopted = true;
    next.start = {.time_us = epochs.front().start.time_us};
    epochs.clear();
  }
  epochs.push_back(next);
  return {};
}

}  // namespace

Result<bool> complete_epoch_list(RepositoryFiles& files, ObjectStore& objects) {
  auto epochs = VXS_TRY(read_epochs(files));
  const auto unlisted = VXS_TRY(unlisted_epochs(files, epochs));
  bool was_outdated = false;
  for (const EpochNumber number : unlisted) {
    const ScannedEpoch scanned = VXS_TRY(scan_epoch(files, objects, {.number = number}));
    const ObjectId& head = scanned.end.heads[kMainBranch];
    // EpochSet::start_next() publishes its copy of the heads before it saves the list.
    const bool is_interrupted_start = unlisted.size() == 1 && number == epochs.back().number + 1 &&
                                      scanned.start.heads == scanned.end.heads &&
                                      files.read_ref(RepositoryFiles::kMain) == head;
    if (head.is_null() || is_interrupted_start) continue;
    VXS_TRY(append_epoch(files, objects, epochs, number, scanned));
    // Forget the epochs that were deleted after the backup.
    const auto packs = VXS_TRY(files.pack_names());
    std::erase_if(epochs, [&packs](const Epoch& epoch) {
      return !epoch.is_set_aside && std::ranges::none_of(packs, [&epoch](const std::string& name) {
        return epoch.owns(parse_epoch_file(name).epoch);
      });
    });
    VXS_TRY(advance_branches(files, objects, scanned.end.heads));
    VXS_TRY(write_epochs(files, epochs));
    was_outdated = true;
  }
  return was_outdated;
}

}  // namespace vxs::store
