// Branches and epochs: their refs, the names of their files, and the list in vxenstored/epochs
// (docs/reference/git-format.md, "Epochs").
//
// An epoch is a group of packs. It starts with a copy of the commits at which the previous epoch
// ended, with their whole trees. It therefore needs no other epoch if Git ignores their parents.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/ids.hh"
#include "store/base/result.hh"
#include "store/history/git/object_id.hh"

namespace vxs::store {

class RepositoryFiles;

/// Selects a branch in kBranchNames and BranchHeads.
using BranchIndex = std::size_t;
inline constexpr BranchIndex kMainBranch = 0;
/// Each commit on this branch has the empty tree, and a failed transaction as its second parent.
inline constexpr BranchIndex kFailedBranch = 1;
inline constexpr std::array kBranches{kMainBranch, kFailedBranch};
inline constexpr std::array<std::string_view, kBranches.size()> kBranchNames{"main", "failed"};
/// One commit for each branch; null if the branch does not exist.
using BranchHeads = std::array<ObjectId, kBranches.size()>;

/// Epochs are numbered from 1. The numbers have no meaning outside the repository.
using EpochNumber = std::uint64_t;

inline constexpr std::string_view kEpochRefPrefix = "refs/epochs/";
/// Returns "refs/heads/main".
[[nodiscard]] std::string branch_ref(BranchIndex branch);
/// Returns "refs/epochs/main/". Below it, each epoch that is followed by a hole in the branch has a
/// ref to its last commit. The ref's name is the epoch's number.
[[nodiscard]] std::string epoch_ref_prefix(BranchIndex branch);

/// Returns "pack-EPOCH-CHECKSUM", the name of a pack without its suffix.
[[nodiscard]] std::string pack_name(EpochNumber epoch, const ObjectId& checksum);
/// Returns "part-EPOCH-COMMIT", the name of the index file whose newest commit is `newest`.
[[nodiscard]] std::string index_file_name(EpochNumber epoch, const ObjectId& newest);
struct EpochFile {
  EpochNumber epoch = 0;  ///< 0 for a foreign file, such as a pack that Git wrote.
  ObjectId id{};
};
/// Parses either kind of name, with or without a suffix.
[[nodiscard]] EpochFile parse_epoch_file(std::string_view name) noexcept;

struct EpochBoundary {
  Seq seq = 0;               ///< Of the commit on `main`.
  std::int64_t time_us = 0;  ///< Of the same commit, since the Unix epoch.
  BranchHeads heads{};
};

/// The dates of an epoch's changes. They include its first commit unless that is kEpochMarker.
struct EpochDates {
  std::int64_t oldest_us = 0, newest_us = 0;  ///< The range of the commits' own times.
  /// When the writer recorded the first and the last change, on the AgeClock.
  std::int64_t first_recorded_us = 0, last_recorded_us = 0;

  [[nodiscard]] bool empty() const noexcept { return last_recorded_us == 0; }
  void add(std::int64_t time_us, std::int64_t recorded_us) noexcept;
  /// Adds a change that is assumed to have been recorded with the same delay as the newest one.
  void extend_to(std::int64_t time_us) noexcept;
};

/// The `Marker` of the commit at which an epoch ends by time or for a redaction.
inline constexpr std::string_view kEpochMarker = "start epoch";

struct Epoch {
  EpochNumber number = 0;
  /// The first epoch of a repository has only the time, which is that of its oldest commit.
  EpochBoundary start{};
  EpochBoundary end{};           ///< Empty for the current epoch.
  std::uint64_t tree_bytes = 0;  ///< The size of the copy with which it starts.
  /// It consists of everything that the writer found in a clone, or in a repository without a valid
  /// list: foreign packs, loose objects and the packs with lower numbers.
  bool is_adopted = false;
  bool is_set_aside = false;  ///< It is damaged, and its packs are in kDamagedDirectory.
  /// In the saved list, those of the current epoch must still be extended to the heads.
  EpochDates dates{};
  /// It was adopted, or listed without dates, so `dates` are those of the boundaries. Not saved.
  bool has_estimated_dates = false;

  /// Returns true if the packs with this number in their name belong to the epoch.
  [[nodiscard]] bool owns(EpochNumber packs) const noexcept {
    return packs == number || (is_adopted && packs < number);
  }
  /// Returns true if damage destroyed the head of `main`, and no snapshot has replaced it yet.
  /// `start.seq` is then the newest record that the history had reached.
  [[nodiscard]] bool awaits_snapshot() const noexcept {
    return start.seq != 0 && start.heads[kMainBranch].is_null();
  }
};

/// The text of a list. The result of parse_epochs() is empty if any line is invalid.
[[nodiscard]] std::string format_epochs(std::span<const Epoch> epochs);
[[nodiscard]] std::vector<Epoch> parse_epochs(std::string_view text);

/// Returns the epochs, oldest first. The last one is the current epoch. The result is empty if the
/// repository has no valid list, like a clone. Error: kIo.
[[nodiscard]] Result<std::vector<Epoch>> read_epochs(RepositoryFiles& files);
/// Durably replaces the list, unless it is unchanged. Error: kIo.
[[nodiscard]] Result<void> write_epochs(RepositoryFiles& files, std::span<const Epoch> epochs);

/// An epoch ends when its changes reach the size limit divided by this.
inline constexpr std::uint64_t kEpochsPerSizeLimit = 32;
/// An epoch also ends when it spans the maximum age divided by this.
inline constexpr std::int64_t kEpochsPerAgeLimit = 8;
/// Pinned epochs may use the size limit divided by this.
inline constexpr std::uint64_t kPinnedSizeDivisor = 2;
/// Returns the part of a size limit that epochs may fill. Compaction needs the rest.
[[nodiscard]] constexpr std::uint64_t retained_bytes(std::uint64_t limit) noexcept {
  return limit - std::min<std::uint64_t>(limit / 8, 384U << 20U);
}

}  // namespace vxs::store
