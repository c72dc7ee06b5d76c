// Copies a range of commits incrementally. Rollups, rollup trimming, epoch truncation, pins and
// redaction all use it. They differ only in their Handler and Range.
#pragma once

#include <cstddef>
#include <deque>
#include <string>

#include "protocol/ids.hh"
#include "store/base/result.hh"
#include "store/history/git/commit_object.hh"
#include "store/history/git/object_store.hh"

namespace vxs::store {

/// A copy has three phases:
///
///  1. Walk backwards from the newest commit, and queue the commits that the handler selects.
///  2. If the range has a rollup, walk backwards along it to find the base of the copy.
///  3. Pass the queued commits to the handler, oldest first.
///
/// Each commit that is visited in any phase counts against the budget of step(). Not thread-safe.
class CommitCopier {
 public:
  struct Range {
    ObjectId end;         ///< The newest commit to copy. If null, there is no walk.
    double fraction = 1;  ///< The newest fraction of the selected commits to copy, from 0 to 1.
    /// The tip of a rollup that summarises the commits, or null. The copy is based on the oldest
    /// rollup commit that covers the first commit of the fraction. If the rollup has not reached
    /// that commit yet, the copy is based on its tip, and no selected commit is left out.
    ObjectId rollup_tip{};
  };

  struct Selection {
    bool is_selected = false;
    ObjectId next{};  ///< The commit at which the walk continues; null to end it.
  };

  /// Decides which commits are copied, and writes the copies. An error ends step().
  class Handler {
   public:
    /// Called for each commit of the walk, newest first, even if the commit is unreadable.
    virtual Result<Selection> select(const ObjectId& id, const Result<ParsedCommit>& commit) = 0;
    /// Called with the base commit before the first copy(), if the range has a rollup.
    virtual Result<void> start_from(const ObjectId& /*id*/, const ParsedCommit& /*base*/) {
      return {};
    }
    /// Called for each queued commit, oldest first.
    virtual Result<void> copy(const ObjectId& id) = 0;

   protected:
    ~Handler() = default;
  };

  /// `objects` must outlive this object.
  explicit CommitCopier(ObjectStore& objects) : objects_(objects) {}

  /// Starts copying `range`. REQUIRES: is_idle().
  void start(const Range& range);
  /// Queues a commit that is newer than all others, without passing it to Handler::select().
  void enqueue(const ObjectId& commit) { queue_.push_back(commit); }
  /// Visits up to `budget` commits and returns the unused budget, which is 0 unless the copier is
  /// idle. After an error, the object must be discarded. Errors: kDamaged, kIo, or the handler's.
  [[nodiscard]] Result<std::size_t> step(Handler& handler, std::size_t budget);

  [[nodiscard]] std::size_t queued_commits() const noexcept { return queue_.size(); }
  /// Returns true if step() with this budget is certain to copy all remaining commits.
  [[nodiscard]] bool finishes_within(std::size_t budget) const noexcept {
    return cursor_.is_null() && base_.is_null() && queue_.size() <= budget;
  }
  [[nodiscard]] bool is_idle() const noexcept { return finishes_within(0); }
  /// Frees the buffers used for long messages.
  void release_memory() noexcept;

 private:
  Result<void> walk_back(Handler& handler);
  Result<void> end_walk();
  Result<void> find_base(Handler& handler);
  void drop_older_commits();

  ObjectStore& objects_;
  Range range_;
  ObjectId cursor_;              // The next commit of phase 1; null outside that phase.
  ObjectId base_;                // The candidate base in phase 2; null outside that phase.
  std::deque<ObjectId> queue_;   // Oldest first.
  std::size_t older_count_ = 0;  // The number of commits in queue_ that precede the fraction.
  Seq first_seq_ = 0;            // The last record of the fraction's first commit.
  std::string scratch_, parent_scratch_;
};

/// Returns the first parent of `commit`, or null for a root commit.
[[nodiscard]] inline ObjectId first_parent_of(const ParsedCommit& commit) {
  return commit.parents.empty() ? ObjectId{} : commit.parents.front();
}

/// Reads and parses a commit. The result contains views into `text`. Error: kDamaged.
[[nodiscard]] Result<ParsedCommit> read_commit(ObjectStore& objects, const ObjectId& id,
                                               std::string& text);

}  // namespace vxs::store
