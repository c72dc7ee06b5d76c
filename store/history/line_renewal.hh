// Trims a rollup branch by rewriting its newer half, so that the packs with the older half can be
// deleted.
#pragma once

#include <deque>
#include <memory>
#include <string>
#include <utility>

#include "store/history/line_writer.hh"

namespace vxs::store {

/// The rewritten commits are based on the commit of the next coarser rollup that covers all earlier
/// history. The work is done incrementally, in step(). Not thread-safe.
class LineRenewal {
 public:
  /// `tip` is the newest commit of the branch to trim. `coarser` is the newest commit of the next
  /// coarser rollup; if it is null, the first rewritten commit becomes a snapshot. `writer`
  /// receives the rewritten commits and must not have a tip yet.
  LineRenewal(ObjectStore& objects, std::unique_ptr<LineWriter> line, const ObjectId& end,
              const ObjectId& below)
      : objects_(objects), line_(std::move(line)), walk_(end), below_(below) {}

  /// Queues a commit that was appended to the branch after trimming started.
  void follow(const ObjectId& commit) { waiting_.push_back(commit); }
  /// Reads or writes up to `budget` commits. Errors: kIo, kDamaged. After an error the trimmer must
  /// be discarded.
  [[nodiscard]] HistoryResult<void> step(std::size_t most);
  /// Returns true if step(budget) would write all remaining commits.
  [[nodiscard]] bool ends_within(std::size_t most) const noexcept {
    return walk_.is_null() && below_.is_null() && waiting_.size() <= most;
  }
  [[nodiscard]] const std::string& stretch() const noexcept { return line_->stretch(); }
  /// Returns the writer, with which the caller continues the trimmed branch.
  [[nodiscard]] std::unique_ptr<LineWriter> take_line() { return std::move(line_); }

 private:
  HistoryResult<void> walk_back();
  HistoryResult<void> find_base();
  HistoryResult<void> begin_on(const ParsedCommit& base);
  HistoryResult<void> copy(const ObjectId& id);
  void drop_older_half();

  ObjectStore& objects_;
  std::unique_ptr<LineWriter> line_;
  ObjectId walk_;   // the next commit of the backward walk; null when the walk is complete
  ObjectId below_;  // the candidate base in the coarser rollup; null once the base is settled
  Seq middle_ = 0;  // the last record of the newer half's first commit
  std::deque<ObjectId> waiting_;  // commits to copy, oldest first
  std::size_t older_ = 0;         // number of commits in queue_ that form the older half
  bool has_begun_ = false;        // true once the first commit has been copied
  std::string scratch_, parent_;
};

}  // namespace vxs::store
