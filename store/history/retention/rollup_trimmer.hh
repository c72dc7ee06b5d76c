// Trims a rollup branch by rewriting its newer half, so that the packs with the older half can be
// deleted.
#pragma once

#include <memory>
#include <string>
#include <utility>

#include "store/base/result.hh"
#include "store/history/retention/chain_writer.hh"
#include "store/history/retention/commit_copier.hh"

namespace vxs::store {

/// The rewritten commits are based on the commit of the next coarser rollup that covers all earlier
/// history. The work is done incrementally, in step(). Not thread-safe.
class RollupTrimmer final : private CommitCopier::Handler {
 public:
  /// `tip` is the newest commit of the branch to trim. `coarser` is the newest commit of the next
  /// coarser rollup; if it is null, the first rewritten commit becomes a snapshot. `writer`
  /// receives the rewritten commits and must not have a tip yet.
  RollupTrimmer(ObjectStore& objects, std::unique_ptr<ChainWriter> writer, const ObjectId& tip,
                const ObjectId& coarser)
      : objects_(objects), writer_(std::move(writer)), copier_(objects) {
    copier_.start({.end = tip, .fraction = 0.5, .rollup_tip = coarser});
  }

  /// Queues a commit that was appended to the branch after trimming started.
  void enqueue(const ObjectId& commit) { copier_.enqueue(commit); }
  /// Reads or writes up to `budget` commits. Errors: kIo, kDamaged. After an error the trimmer must
  /// be discarded.
  [[nodiscard]] Result<void> step(std::size_t budget);
  /// Returns true if step(budget) would write all remaining commits.
  [[nodiscard]] bool finishes_within(std::size_t budget) const noexcept {
    return copier_.finishes_within(budget);
  }
  [[nodiscard]] const std::string& pack_group() const noexcept { return writer_->pack_group(); }
  /// Returns the writer, with which the caller continues the trimmed branch.
  [[nodiscard]] std::unique_ptr<ChainWriter> take_writer() { return std::move(writer_); }

 private:
  Result<CommitCopier::Selection> select(const ObjectId& id,
                                         const Result<ParsedCommit>& commit) override;
  Result<void> start_from(const ObjectId& id, const ParsedCommit& base) override;
  Result<void> copy(const ObjectId& id) override;

  ObjectStore& objects_;
  std::unique_ptr<ChainWriter> writer_;
  CommitCopier copier_;
  bool copy_started_ = false;  // true once the first commit has been copied
  std::string scratch_;
};

}  // namespace vxs::store
