// Finds the complete part of a history whose files are from different moments, as in a copy that
// was made while the daemon was writing (docs/reference/git-format.md, "Incomplete copies").
//
// Every file of such a copy is intact, because the writer only ever adds, replaces and deletes
// whole files. But the refs and the state files can be older or newer than the packs, and any pack
// that was added or deleted during the copy can be missing.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "store/history/format/epoch_links.hh"
#include "store/history/format/missing_periods.hh"
#include "store/history/format/recorded_heads.hh"

namespace vxs::store {

struct CompletePart {
  /// Each epoch ends at its newest complete commits. Those that have none are set aside.
  std::vector<Epoch> epochs{};
  /// The heads of the branches, and the newest record that the history is known to have reached.
  RecordedHead head{};
  /// The newest complete commits. Empty, and `head.seq` may be 0, if the current epoch is intact.
  EpochBoundary end{};
  /// The boundaries, and all refs that are readable, including the branches.
  EpochLinks links{};
  std::vector<MissingPeriod> lost_periods{};  ///< Before `head`.
  std::vector<std::string> lost_pins{};       ///< Full names.
  /// There were commits after `head`. The last of `epochs` then awaits a snapshot.
  bool lacks_newest = false;
  /// The commit on `main` that has the latest tree, even if it is incomplete. Null if that commit
  /// is missing, or cannot be identified.
  ObjectId latest{};
  bool has_unlisted_epochs = false;  ///< The list in the repository is older than the packs.
  /// The ref of `main` lacks the last publication in last-seq, which a crash can cause too.
  bool is_main_behind = false;
  /// If false, nothing else differs from the files except the links.
  bool changes_epochs_or_heads = false;

  [[nodiscard]] bool has_loss() const noexcept { return lacks_newest || !lost_periods.empty(); }
};

/// Returns nullopt if the files agree with each other. Also returns nullopt if a file is corrupt or
/// no commit is complete, which is damage, and for a clone or a pool's copy. Modifies nothing.
///
/// Reads the commits of the newest epochs unless the writer has shut down cleanly, and verifies the
/// packs of each epoch that is incomplete. REQUIRES: no writer is modifying the repository.
/// Error: kIo.
[[nodiscard]] Result<std::optional<CompletePart>> find_complete_part(RepositoryFiles& files,
                                                                     ObjectStore& objects);

}  // namespace vxs::store
