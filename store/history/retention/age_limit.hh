// Decides when commits exceed the maximum age (docs/reference/git-format.md, "Maximum age"). A
// rewrite of the history then deletes them. Times are in seconds since the Unix epoch.
#pragma once

#include <cstdint>
#include <optional>

#include "store/base/result.hh"
#include "store/history/git/commit_object.hh"
#include "store/history/git/object_store.hh"
#include "store/history/git/repository_files.hh"
#include "store/history/refs/main_branch.hh"

namespace vxs::store {

/// Divides the commits into expired and retained ones.
struct AgeCutoff {
  /// Earlier commits have expired. It is a whole hour, so no rollup commit spans it.
  std::int64_t time = 0;
  std::int64_t now = 0;

  /// Returns the time from which the commit's age is measured. That is the committer date, unless
  /// the clock was once set too far ahead: all later commits then inherit a date in the future.
  [[nodiscard]] std::int64_t time_of(const ParsedCommit& commit) const noexcept {
    constexpr std::int64_t kTolerance = 86'400;  // New commits are added while a rewrite runs.
    return commit.committer_time > now + kTolerance ? commit.author_time : commit.committer_time;
  }
  [[nodiscard]] bool has_expired(const ParsedCommit& commit) const noexcept {
    return time != 0 && time_of(commit) < time;
  }
};

/// Not thread-safe. Methods fail with kIo.
class AgeLimit {
 public:
  /// `max_age` is in seconds; 0 means no limit. The references must outlive this object.
  AgeLimit(RepositoryFiles& files, ObjectStore& objects, const MainBranch& main,
           std::int64_t max_age)
      : files_(files), objects_(objects), main_(main), max_age_(max_age) {}

  /// REQUIRES: `main` is open.
  [[nodiscard]] Result<void> open();
  /// Call this for each new commit on `main`.
  [[nodiscard]] Result<void> on_commit(std::int64_t time);
  /// Returns a cutoff if commits may have expired at `now`. In case the rewrite fails, the next
  /// cutoff is returned an hour later, unless set_oldest() makes that unnecessary.
  [[nodiscard]] Result<std::optional<AgeCutoff>> poll(std::int64_t now);
  /// Durably records that no change in the history is older than `time`.
  [[nodiscard]] Result<void> set_oldest(std::int64_t time);
  /// The time given to set_oldest(), also by an earlier writer, or 0 if it is unknown.
  [[nodiscard]] std::int64_t oldest() const noexcept { return oldest_; }

 private:
  /// Returns true if the history consists of a snapshot of the current tree and nothing else.
  Result<bool> holds_only_current_tree();

  RepositoryFiles& files_;
  ObjectStore& objects_;
  const MainBranch& main_;
  const std::int64_t max_age_;
  std::int64_t oldest_ = 0;
  bool is_history_empty_ = false;
  std::optional<std::int64_t> last_hour_;  // The hour of the last check for expired commits.
};

}  // namespace vxs::store
