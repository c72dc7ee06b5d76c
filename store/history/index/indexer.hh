// Maintains the commit index (index_part.hh) for all individual and rollup commits that are
// reachable from `main` and the epoch refs. Writes parts for new commits, rebuilds missing parts
// and deletes unused ones.
#pragma once

#include <string>
#include <unordered_map>
#include <vector>

#include "store/base/result.hh"
#include "store/history/git/object_store.hh"
#include "store/history/git/repository_files.hh"
#include "store/history/index/index_part.hh"

namespace vxs::store {

/// The index can be rebuilt from the commits, and readers work without it. After any error the
/// indexer therefore disables itself, and the next HistoryWriter resumes the work. Not thread-safe.
class Indexer {
 public:
  /// Maximum number of commits in one part.
  static constexpr std::size_t kMaxPartCommits = 16'384;
  /// Number of new commits that triggers a write. Readers must scan unindexed commits one by one.
  static constexpr std::size_t kMaxUnindexedCommits = 1024;

  /// `files` and `objects` must outlive this object.
  Indexer(RepositoryFiles& files, ObjectStore& objects);

  /// Starts a new part after `head`, the head of `main` (null if `main` has no commits), and
  /// schedules a scan of the existing commits.
  [[nodiscard]] Result<void> start_at(const ObjectId& head);
  /// Schedules another scan. Call it after an epoch has expired or has been rewritten.
  void schedule_scan() noexcept;
  /// Queues the next commit of `main` for indexing.
  void enqueue(const ObjectId& commit) {
    if (!disabled_) queue_.push_back(commit);
  }
  /// Reads the queued commits. This is cheap while they are still in the open pack.
  [[nodiscard]] Result<void> process_queue();
  /// Writes the current part if it is full or has enough new commits. All commits read so far must
  /// already be published.
  [[nodiscard]] Result<void> publish();
  /// Continues the scan, indexing up to `budget` existing commits. Returns false if there was no
  /// work.
  [[nodiscard]] Result<bool> step(std::size_t budget);
  /// Frees unused buffers. Call it when the writer is idle.
  void release_memory() {
    current_part_.shrink();
    decltype(queue_)().swap(queue_);
    std::string().swap(scratch_);
  }
  /// Total size of the index files.
  [[nodiscard]] std::uint64_t bytes() const noexcept { return bytes_; }

 private:
  struct Part {
    ObjectId parent;
    std::uint64_t bytes = 0;
    std::uint64_t scan_id = 0;  // the last scan that reached this part
  };

  tl::unexpected<Error> disable(Error error);
  Result<void> write(const IndexBuilder& builder);
  Result<void> remove(const ObjectId& newest);
  Result<void> write_current();
  // A scan walks each commit chain backwards from its tip and indexes the commits that have no
  // part.
  Result<void> start_scan();
  Result<void> scan_next(std::size_t& budget);
  Result<void> backfill_commit(const ObjectId& id);
  Result<void> write_backfill();
  Result<void> finish_scan();
  /// Returns the part whose newest commit is `newest`, or nullptr if it is missing or corrupt. A
  /// corrupt file is deleted. The cost of reading the file is subtracted from `budget`.
  Result<Part*> find(const ObjectId& newest, std::size_t& budget);

  RepositoryFiles& files_;
  ObjectStore& objects_;
  std::unordered_map<ObjectId, Part, ObjectIdHash> parts_;  // validated or written by this object
  std::uint64_t bytes_ = 0;
  std::string scratch_;
  bool disabled_ = false;

  std::vector<ObjectId> queue_;
  IndexBuilder current_part_;
  ObjectId current_parent_;       // the parent of the oldest commit in current_part_
  ObjectId last_written_commit_;  // the newest commit of current_part_ that is on disk, or null
  std::size_t written_commit_count_ = 0;

  enum class ScanState : std::uint8_t { kIdle, kScheduled, kRunning } state_ = ScanState::kIdle;
  std::uint64_t scan_id_ = 0;         // identifies the current scan
  std::vector<ObjectId> chain_tips_;  // tips of the chains that remain to be scanned
  ObjectId cursor_;                   // the next commit to scan; null at the end of a chain
  /// The part being built for existing commits that the scan found unindexed.
  IndexBuilder backfill_;
};

}  // namespace vxs::store
