// Trims a rollup branch by rewriting its newer half, so that the packs with the older half can be
// deleted.
#pragma once

#include <deque>
#include <memory>
#include <string>
#include <utility>

#include "store/base/result.hh"
#include "store/history/retention/chain_writer.hh"

namespace vxs::store {

/// The rewritten commits are based on the commit of the next coarser rollup that covers all earlier
/// history. The work is done incrementally, in step(). Not thread-safe.
class RollupTrimmer {
 public:
  /// `tip` is the newest commit of the branch to trim. `coarser` is the newest commit of the next
  /// coarser rollup; if it is null, the first rewritten commit becomes a snapshot. `writer`
  /// receives the rewritten commits and must not have a tip yet.
  RollupTrimmer(ObjectStore& objects, std::unique_ptr<ChainWriter> writer, const ObjectId& tip,
                const ObjectId& coarser)
      : objects_(objects), writer_(std::move(writer)), cursor_(tip), coarser_(coarser) {}

  /// Queues a commit that was appended to the branch after trimming started.
  void enqueue(const ObjectId& commit) { queue_.push_back(commit); }
  /// Reads or writes up to `budget` commits. Errors: kIo, kDamaged. After an error the trimmer must
  /// be discarded.
  [[nodiscard]] Result<void> step(std::size_t budget);
  /// Returns true if step(budget) would write all remaining commits.
  [[nodiscard]] bool finishes_within(std::size_t budget) const noexcept {
    return cursor_.is_null() && coarser_.is_null() && queue_.size() <= budget;
  }
  [[nodiscard]] const std::string& pack_group() const noexcept { return writer_->pack_group(); }
  /// Returns the writer, with which the caller continues the trimmed branch.
  [[nodiscard]] std::unique_ptr<ChainWriter> take_writer() { return std::move(writer_); }

 private:
  Result<void> walk_back();
  Result<void> find_base();
  Result<void> start_from(const ParsedCommit& base);
  Result<void> copy(const ObjectId& id);
  void drop_older_half();

  ObjectStore& objects_;
  std::unique_ptr<ChainWriter> writer_;
  ObjectId cursor_;     // the next commit of the backward walk; null when the walk is complete
  ObjectId coarser_;    // the candidate base in the coarser rollup; null once the base is settled
  Seq middle_seq_ = 0;  // the last record of the newer half's first commit
  std::deque<ObjectId> queue_;   // commits to copy, oldest first
  std::size_t older_count_ = 0;  // number of commits in queue_ that form the older half
  bool copy_started_ = false;    // true once the first commit has been copied
  std::string scratch_, parent_scratch_;
};

}  // namespace vxs::store
