// The description of a history that a source sends first (docs/internals/copies.md).
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "replication/copies/worker/channel.hh"
#include "store/history/format/age_clock.hh"
#include "store/history/format/missing_periods.hh"
#include "store/history/format/newest_seq.hh"
#include "store/history/git/object_store.hh"
#include "store/history/git/repository_files.hh"

namespace vxs::replication::copy_worker {

using NamedCommits = std::map<std::string, store::ObjectId>;
using EpochNumbers = std::map<store::EpochNumber, std::uint64_t>;
using Rules = std::set<std::string>;

inline constexpr std::size_t kMaxEarlierCopies = 16;

struct Manifest {
  std::string stamp;
  bool is_copy = false;
  std::int64_t age_us = -1, max_age_seconds = 0;
  std::int64_t system_us = 0, expiry_us = 0;  ///< The original's system clock and AgeClock.
  /// The epochs that the source can send, oldest first. The last one ends at the heads.
  std::vector<store::Epoch> epochs;
  /// The size of each epoch of the original. One with a lower number than the last is absent only
  /// if the original has deleted it.
  EpochNumbers sizes;
  EpochNumbers pinned;  ///< The number of pins in each epoch that has any.
  store::RecordedHead head;
  std::vector<store::MissingPeriod> missing;
  NamedCommits pins;
  Rules rules;
  std::string pending_watches, over_quota;  ///< The state files that belong to `head`.
  EpochNumbers earlier;                     ///< See identify_earlier().

  [[nodiscard]] Fields format() const;
  /// The text is untrusted. Error: kInvalid.
  [[nodiscard]] static Result<Manifest> parse(const Fields& fields);
};

/// A follower's private state, in vxenstored/copy-progress.
struct Progress {
  static constexpr std::uint64_t kMaxSliceCommits = 8192;

  EpochNumbers sizes;         ///< See Manifest::sizes.
  EpochNumbers evicted;       ///< The sizes of the epochs that were dropped for space.
  EpochNumbers fingerprints;  ///< Of each epoch's packs, when they were last known to be intact.
  EpochNumbers rewound;       ///< The keys are epochs with objects that the source does not have.
  EpochNumbers pinned;        ///< See Manifest::pinned.
  EpochNumbers unfit;    ///< The allowance that was too small even for the end of the newest epoch.
  EpochNumbers earlier;  ///< The earlier copies that have been fetched, even if they are gone.
  EpochNumbers failures;  ///< The failed fetches of older epochs since the last maintenance.
  std::int64_t expiry_skew_us = 0;  ///< How far the original's AgeClock is ahead of the copy's.
  std::uint64_t slice_commits = kMaxSliceCommits;
  std::uint64_t unindexed = 0;  ///< Commits.

  [[nodiscard]] static Progress read(store::RepositoryFiles& files);
  [[nodiscard]] Result<void> write(store::RepositoryFiles& files) const;
};

[[nodiscard]] std::string format_commits(const NamedCommits& commits);
[[nodiscard]] NamedCommits parse_commits(std::string_view text);
[[nodiscard]] Rules parse_rules(std::string_view text);
[[nodiscard]] std::string format_rules(const Rules& rules);
[[nodiscard]] Result<Rules> read_rules(store::RepositoryFiles& files);
/// Returns nullptr if the list has no such epoch.
[[nodiscard]] const store::Epoch* find_epoch(std::span<const store::Epoch> epochs,
                                             store::EpochNumber number);
/// Returns the published heads. They are null if the history is empty or `main` is corrupt.
[[nodiscard]] Result<store::RecordedHead> read_head(store::RepositoryFiles& files);
/// Error: kDamaged.
[[nodiscard]] Result<store::EpochBoundary> boundary_at(store::ObjectStore& objects,
                                                       const store::BranchHeads& heads);
/// Returns the repository's AgeClock at the current time.
[[nodiscard]] Result<store::AgeClock> read_clock(store::RepositoryFiles& files);
/// Maps the name of each earlier copy to a number that is the same for its duplicates elsewhere.
[[nodiscard]] EpochNumbers identify_earlier(store::RepositoryFiles& files);
[[nodiscard]] std::string earlier_path(const store::RepositoryFiles& files, std::uint64_t name);
/// Returns the size of the index files of each epoch.
[[nodiscard]] EpochNumbers index_sizes(store::RepositoryFiles& files);

}  // namespace vxs::replication::copy_worker
