// The rollup branches, which keep a downsampled copy of the history (docs/reference/git-format.md).
// `rollup/1m` follows `main` with one commit per minute, and `rollup/1h` follows `rollup/1m` with
// one commit per hour. A rollup never depends on the packs of its source branch, so those packs can
// expire.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "store/base/result.hh"
#include "store/history/format/message_builder.hh"
#include "store/history/format/rollup_message.hh"
#include "store/history/retention/chain_writer.hh"
#include "store/history/retention/commit_copier.hh"
#include "store/history/retention/rollup_trimmer.hh"

namespace vxs::store {

/// Builds one rollup branch using only the commits of its source branch, so after a crash it simply
/// rereads the commits that it lacks. After an error, discard the object and open a new one. Not
/// thread-safe.
class RollupBranch final : private CommitCopier::Handler {
 public:
  struct Options {
    std::string name;               ///< the branch name
    std::int64_t interval_us = 0;   ///< time covered by one commit, in record time
    bool coalesces_writes = false;  ///< coalesce repeated writes to a key (write_coalescer.hh)
    std::size_t batch_size = 1;     ///< commits published together, so they can be delta-compressed
    std::uint64_t max_bytes = 0;    ///< above this size the older half is trimmed; 0: no limit
  };
  /// `coarser` is the next coarser rollup, which retains the history that is trimmed from this one.
  /// Without it, trimmed history is lost. `files`, `objects` and `compactor` must outlive this
  /// object.
  RollupBranch(RepositoryFiles& files, ObjectStore& objects, PackCompactor& compactor,
               Options options, std::unique_ptr<RollupBranch> coarser = nullptr);

  /// Reads the tip of this branch and arranges to catch up with `source_head`, the newest commit of
  /// the source branch. Errors: kIo, kDamaged.
  [[nodiscard]] Result<void> open(const ObjectId& source_head);
  /// Queues the next commit of the source branch.
  void enqueue(const ObjectId& commit) { copier_.enqueue(commit); }
  /// Processes up to `budget` pending source commits, then a bounded number for the coarser
  /// rollups.
  [[nodiscard]] Result<void> process_queue(std::size_t budget);
  [[nodiscard]] bool is_behind() const noexcept { return !copier_.is_idle(); }
  /// Returns true if this rollup or a coarser one is behind.
  [[nodiscard]] bool has_pending_work() const noexcept {
    return is_behind() || (coarser_ && coarser_->has_pending_work());
  }
  /// Publishes the pending commits if a batch is complete, and advances trimming. All source
  /// commits processed so far must already be published.
  [[nodiscard]] Result<void> publish_if_due();
  /// Closes the current interval, writes a commit that ends the epoch at record `seq`, and
  /// publishes the branch. Afterwards tip() has the same tree as the head of `main`. REQUIRES:
  /// !is_behind().
  [[nodiscard]] Result<void> end_epoch(Seq seq, std::string_view boot_id);
  /// If trimming is complete or nearly so, switches the branch to the rewritten commits. Also
  /// applies to the coarser rollups. Call it after creating the ref of epoch `seq` and before
  /// `main` continues from tip().
  [[nodiscard]] Result<void> switch_to_trimmed(Seq seq);
  /// Drops the pack group that trimming replaced, unless other history still depends on it.
  /// `oldest` identifies the oldest epoch or finer rollup pack group that is based on this branch.
  /// Also applies to the coarser rollups.
  [[nodiscard]] Result<void> drop_unused(std::optional<Seq> oldest);
  /// Returns and clears a pending report about a corrupt commit in this rollup or a coarser one.
  [[nodiscard]] std::optional<Error> take_corruption_error();
  /// The Git identity of the daemon that wrote the most recently processed commit.
  [[nodiscard]] std::string daemon_identity() const { return format_daemon_identity(host_); }
  /// The last commit written, whether or not it has been published.
  [[nodiscard]] const ChainWriter::Tip& tip() const noexcept { return writer_->tip(); }
  /// Frees the buffers used for long messages, here and in the coarser rollups.
  void release_memory() noexcept;

 private:
  /// Identifies the pack group that the branch currently uses.
  struct GroupState {
    Seq number = 0;      // the number in the pack group's name
    Seq switch_seq = 0;  // history that started at or before this record needs the previous group
  };

  [[nodiscard]] std::unique_ptr<ChainWriter> make_writer(Seq number, ChainWriter::Tip tip);
  /// Returns the number in a pack group name such as "rollup/1m 1234", or nullopt if the group does
  /// not belong to this branch.
  [[nodiscard]] std::optional<Seq> group_number(std::string_view pack_group) const;
  Result<void> load_group_state(const ObjectId& tip);
  Result<CommitCopier::Selection> select(const ObjectId& id,
                                         const Result<ParsedCommit>& commit) override;
  Result<void> copy(const ObjectId& id) override;
  /// If `is_rollup` is true, the commit is already a commit of this rollup and is copied unchanged.
  Result<void> process_commit(const ObjectId& id, bool is_rollup);
  /// Records a kDamaged error and succeeds, because corruption must not block new records. Returns
  /// any other error.
  Result<void> skip_if_corrupt(const Error& error);
  Result<void> close_interval();
  Result<void> publish();
  Result<void> maybe_start_trim();
  /// Advances trimming, if it is in progress. Abandons it if an object is corrupt.
  Result<void> continue_trim();

  RepositoryFiles& files_;
  ObjectStore& objects_;
  PackCompactor& compactor_;
  Options options_;
  std::string ref_;
  std::unique_ptr<RollupBranch> coarser_;
  std::string author_, host_;  // from the most recently processed commit
  GroupState group_;
  std::unique_ptr<ChainWriter> writer_;
  std::unique_ptr<RollupTrimmer> trimmer_;  // set while the branch is being trimmed
  std::optional<Error> corruption_error_;   // not reported yet
  CommitCopier copier_;                     // supplies the commits of the source branch
  // Number of commits at the front of the queue that are already commits of this rollup. This
  // happens in a clone that fetched only `main`.
  std::size_t queued_rollups_ = 0;
  RollupMessage message_;
  ParsedCommit last_commit_;  // the last source commit in the current interval
  Seq ended_epoch_ = 0;       // the epoch that tip() ends, or 0
  std::string scratch_, branch_scratch_;
};

}  // namespace vxs::store
