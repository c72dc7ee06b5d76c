// Finds the newest sequence number in a history repository, for use during recovery.
#pragma once

#include <string>
#include <vector>

#include "protocol/ids.hh"
#include "store/base/env.hh"
#include "store/base/result.hh"
#include "store/history/format/epochs.hh"
#include "store/history/git/object_id.hh"

namespace vxs::store {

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
