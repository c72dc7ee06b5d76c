// Copies a range of individual commits into a separate pack group, so that the epoch that contains
// them can be deleted. Used for epoch truncation and for pins.
#pragma once

#include <deque>
#include <functional>
#include <limits>
#include <memory>
#include <string>
#include <unordered_map>

#include "store/base/result.hh"
#include "store/history/retention/chain_writer.hh"
#include "store/history/retention/commit_copier.hh"

namespace vxs::store {

/// Selects the commits to copy: `end` and its most recent ancestors.
struct CopyRange {
  ObjectId end;  ///< The newest commit to copy.
  /// The tip of `rollup/1m`, which must have the tree of `end` or be newer. The copy is based on
  /// the rollup commit that covers everything before the first copied commit. If null, the copy
  /// starts with a snapshot commit and is self-contained.
  ObjectId rollup_tip{};
  double fraction = 1;  ///< Fraction of the epoch to copy, from 0 to 1.
  // The remaining fields apply only if `rollup_tip` is null.
  std::size_t max_commits = std::numeric_limits<std::size_t>::max();
  std::int64_t since = 0;  ///< Earliest committer time, in seconds since the Unix epoch.
  /// Returns the last commit of an epoch, or null if it has expired. Lets the copy extend across an
  /// epoch boundary into the previous epoch.
  std::function<Result<ObjectId>(Seq epoch)> find_epoch_end{};
};

/// An incremental copy. The copied commits get new IDs but keep their trees, messages and sequence
/// numbers.
class EpochCopy final : private CommitCopier::Handler {
 public:
  /// A transaction whose base is more than this many commits before its merge loses its branch
  /// commit in the copy.
  static constexpr std::size_t kMaxBaseDistance = 10'000;

  /// `writer` receives the copied commits and must not have a tip yet. `objects` must outlive this
  /// object.
  EpochCopy(ObjectStore& objects, std::unique_ptr<ChainWriter> writer, CopyRange range);

  /// Reads or copies up to `max_commits` commits. Returns true once the copy is complete and
  /// written to packs. After an error, the object must be discarded.
  [[nodiscard]] Result<bool> step(std::size_t max_commits);
  /// Returns true if there was nothing to copy.
  [[nodiscard]] bool is_empty() const noexcept { return copies_.empty(); }
  /// Returns the number of commits copied after the first one, without branch commits.
  [[nodiscard]] std::size_t copied_commits() const noexcept { return copied_commits_; }
  [[nodiscard]] const CopyRange& range() const noexcept { return range_; }
  /// Returns the last commit of the finished copy.
  [[nodiscard]] const ObjectId& end() const noexcept { return writer_->tip().commit; }
  [[nodiscard]] const std::string& pack_group() const noexcept { return writer_->pack_group(); }

 private:
  struct CopiedCommit {
    ObjectId commit, tree;
  };

  Result<CommitCopier::Selection> select(const ObjectId& id,
                                         const Result<ParsedCommit>& read) override;
  Result<void> start_from(const ObjectId& id, const ParsedCommit& base) override;
  Result<void> copy(const ObjectId& id) override;
  Result<ObjectId> cross_epoch_boundary(const ParsedCommit& commit, Seq epoch);
  Result<void> write_initial_snapshot(const ObjectId& id, const ParsedCommit& commit);

  ObjectStore& objects_;
  std::unique_ptr<ChainWriter> writer_;
  CopyRange range_;
  CommitCopier copier_;
  std::size_t copied_commits_ = 0;
  Seq base_seq_ = 0;  // The last record that the base rollup commit covers.
  // The copies of the last kMaxBaseDistance commits, by original ID.
  std::unordered_map<ObjectId, CopiedCommit, ObjectIdHash> copies_;
  std::deque<ObjectId> eviction_order_;  // Insertion order of copies_.
  std::string scratch_, branch_;
};

}  // namespace vxs::store
