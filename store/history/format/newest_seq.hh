// Finds the newest sequence number in a history repository, for use during recovery.
#pragma once

#include <functional>
#include <set>
#include <string>
#include <vector>

#include "protocol/ids.hh"
#include "store/base/env.hh"
#include "store/base/result.hh"
#include "store/history/format/epochs.hh"
#include "store/history/git/commit_object.hh"
#include "store/history/git/object_id.hh"

namespace vxs::store {

class ObjectStore;
class RepositoryFiles;

/// A line of vxenstored/last-seq.
struct RecordedHead {
  BranchHeads heads{};
  Seq seq = 0;  ///< The newest record, which may have produced no commit.
  std::string boot_id{};

  [[nodiscard]] std::string format() const;
};
/// Returns the current head and then the previous one, as far as they were recorded. Ignores the
/// file unless it has a valid checksum. Error: kIo.
[[nodiscard]] Result<std::vector<RecordedHead>> read_recorded_heads(RepositoryFiles& files);
/// Returns true if `heads` prove that the ref of `main` was durably written. The current head does
/// not, because a power failure can preserve it and lose the ref.
[[nodiscard]] inline bool had_main_branch(const std::vector<RecordedHead>& heads) noexcept {
  return heads.size() > 1 && !heads[1].heads[kMainBranch].is_null();
}

/// Returns the epochs that have packs, but are newer than those in the list `epochs`. Expiry and
/// redaction never leave such packs. Those of a copy are ignored, because they belong to an
/// unfinished fetch. Error: kIo.
[[nodiscard]] Result<std::set<EpochNumber>> unlisted_epochs(RepositoryFiles& files,
                                                            std::span<const Epoch> epochs);

using PackedCommitVisitor = std::function<void(const ObjectId&, const ParsedCommit&)>;
/// Visits the undamaged commits in the packs of an epoch. This is slow, because it reads every
/// object. Error: kIo.
[[nodiscard]] Result<void> visit_readable_commits(RepositoryFiles& files, ObjectStore& objects,
                                                  const Epoch& epoch,
                                                  const PackedCommitVisitor& visit);

/// Returns the newest sequence number in the repository, including records that produced no commit.
/// This is the HistoryWriter::durable_seq() that a new writer would report. Returns 0 if the
/// repository is missing or empty. Does not modify the repository, and reads no objects if the
/// previous writer shut down cleanly.
///
/// Damage is not an error: the result is then the highest number in the parts that are still
/// readable. Errors: kIo, kRejected (another layout version, or another program wrote `main`).
[[nodiscard]] Result<Seq> newest_history_seq(Env& env, const std::string& repository);

/// Returns the boot ID of the newest commit. Errors: kIo, kDamaged.
[[nodiscard]] Result<std::string> newest_history_boot_id(Env& env, const std::string& repository);

}  // namespace vxs::store
