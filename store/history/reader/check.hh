// Consistency check of a history repository, used by `vxs fsck`.
#pragma once

#include <cstdint>
#include <functional>
#include <set>
#include <string>

#include "store/history/format/epochs.hh"
#include "store/history/reader/repository.hh"

namespace vxs::store::reader {

struct Finding {
  std::string message;  ///< One sentence that names the object or ref and the problem.
  std::string advice;   ///< One sentence that explains how to fix it.
};

/// Numbers of objects checked. `conflicts` counts the commits of failed transactions. A tree or
/// value can count more than once, for example in each epoch that has it.
struct CheckCounts {
  std::uint64_t commits = 0, trees = 0, blobs = 0, conflicts = 0;
  /// The epochs to set aside. Empty for a clone. If a pack is corrupt, only the epochs with such
  /// packs are listed, because a corrupt copy of an object can hide an intact one.
  std::set<EpochNumber> damaged_epochs;
};

/// Describes the limits of an incomplete copy in one sentence. REQUIRES: the repository has a
/// complete_part().
[[nodiscard]] std::string describe_complete_part(const Repository& repository);

/// Reads every object that is reachable from a ref or an epoch, back to the `shallow` boundaries
/// (libgit2 or Repository::verify_all_objects() verifies the hashes), and checks that:
/// - refs point to commits;
/// - sequence numbers strictly decrease along first parents, except that a commit with
///   `After-Seq:`, such as a directory split, may repeat its parent's number;
/// - a merge and its second parent have the same sequence number;
/// - committer times never go backwards on `main` without the header `latest`;
/// - `failed` refers only to failed transactions, and `main` to none;
/// - trees follow docs/reference/git-format.md: every leaf and directory has a `.meta` line, and
///   every value ends with a newline;
/// - the checksums of the packs, their indexes and the state files are valid;
/// - each file of the commit index is identical to one that is built from the commits.
///
/// If the repository has a complete_part(), that is a problem, and only that part is checked.
/// All problems, including read errors, are passed to `report`. A repository without commits is
/// valid. Safe to call while the daemon is writing. The memory does not grow with the commits.
[[nodiscard]] CheckCounts check_history(const Repository& repository,
                                        const std::function<void(const Finding&)>& report);

}  // namespace vxs::store::reader
