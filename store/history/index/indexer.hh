// Maintains the commit index (index_part.hh) of both branches. Each part belongs to one epoch and
// is deleted with it. The commit at which an epoch starts is indexed by the previous epoch.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "store/history/format/epochs.hh"
#include "store/history/git/object_store.hh"
#include "store/history/git/repository_files.hh"
#include "store/history/index/index_part.hh"

namespace vxs::store {

/// The index can be rebuilt from the commits, and readers work without it. After any error the
/// indexer therefore stops writing, and the next HistoryWriter resumes the work. Not thread-safe.
class Indexer {
 public:
  /// Maximum number of commits in one part.
  static constexpr std::size_t kMaxPartCommits = 16'384;
  /// Number of new commits that triggers a write. Readers must scan unindexed commits one by one.
  static constexpr std::size_t kMaxUnindexedCommits = 1024;

  /// `files` and `objects` must outlive this object.
  Indexer(RepositoryFiles& files, ObjectStore& objects);

  /// Deletes the parts of epochs that no longer exist, and schedules a scan of the commits up to
  /// `heads`. The scan rebuilds missing parts and deletes unused ones. Error: kIo.
  [[nodiscard]] Result<void> open(std::span<const Epoch> epochs, const BranchHeads& heads);
  /// Completes the parts of the current epoch. REQUIRES: all queued commits are published.
  [[nodiscard]] Result<void> start_epoch(EpochNumber epoch);
  /// Durably deletes the parts of an epoch that has ended, even after an earlier error.
  [[nodiscard]] Result<void> drop_epoch(EpochNumber epoch);

  /// Queues the next commit of a branch for indexing.
  void enqueue(BranchIndex branch, const ObjectId& commit) {
    if (!disabled_) open_parts_.at(branch).queue.push_back(commit);
  }
  /// Reads the queued commits. This is cheap while they are still in the open pack.
  [[nodiscard]] Result<void> process_queue();
  /// Writes the parts that are full or have enough new commits. All commits read so far must
  /// already be published.
  [[nodiscard]] Result<void> publish();
  /// Continues the scan, indexing up to `budget` existing commits. Returns false if there was no
  /// work.
  [[nodiscard]] Result<bool> step(std::size_t budget);
  /// Frees unused buffers. Call it when the writer is idle.
  void release_memory();
  /// The size of an epoch's index files.
  [[nodiscard]] std::uint64_t bytes(EpochNumber epoch) const noexcept;

 private:
  struct File {
    std::uint64_t bytes = 0;
    bool is_used = false;  // This object wrote it, or the scan has reached it.
  };
  /// The newest part of a branch, which is rewritten as it grows.
  struct OpenPart {
    IndexBuilder builder;
    std::vector<ObjectId> queue{};
    ObjectId written{};  // The newest commit of `builder` that is on disk, or null.
    std::size_t written_count = 0;
  };
  /// The commits of one branch and epoch that remain to be scanned, from `next` back to `start`.
  struct Chain {
    EpochNumber epoch = 0;
    ObjectId next, start;
  };

  Result<void> disable_on_error(Result<void> result);
  Result<void> write(EpochNumber epoch, const IndexBuilder& builder);
  Result<void> remove(EpochNumber epoch, const ObjectId& newest);
  Result<void> write_open_part(OpenPart& part, bool is_complete);
  Result<void> scan_next(std::size_t& budget);
  /// Returns the parent of the part that ends at `chain.next`, or nullopt if that part is missing
  /// or corrupt.
  Result<std::optional<ObjectId>> skip_part(const Chain& chain);
  Result<void> write_backfill(EpochNumber epoch);
  Result<void> remove_unused();

  RepositoryFiles& files_;
  ObjectStore& objects_;
  std::map<EpochNumber, std::map<ObjectId, File>> parts_;  // By epoch and newest commit.
  EpochNumber epoch_ = 0;
  std::array<OpenPart, kBranches.size()> open_parts_;
  std::string scratch_;
  bool disabled_ = false;

  std::vector<Chain> chains_;  // The last one is being scanned.
  std::set<ObjectId> shallow_;
  IndexBuilder backfill_;  // Commits of that chain that the scan found unindexed.
};

}  // namespace vxs::store
