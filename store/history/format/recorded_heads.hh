// The file vxenstored/last-seq, and the packs that are newer than the state files.
#pragma once

#include <set>
#include <span>
#include <string>
#include <vector>

#include "protocol/ids.hh"
#include "store/base/result.hh"
#include "store/history/format/epochs.hh"

namespace vxs::store {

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

/// Returns true if the repository is a copy that vxenstored-copy maintains.
[[nodiscard]] bool is_pool_copy(RepositoryFiles& files);
/// Returns the epochs that have packs, but are newer than those in the list `epochs`. Expiry and
/// redaction never leave such packs. Those of a copy are ignored, because they belong to an
/// unfinished fetch. Error: kIo.
[[nodiscard]] Result<std::set<EpochNumber>> unlisted_epochs(RepositoryFiles& files,
                                                            std::span<const Epoch> epochs);

}  // namespace vxs::store
