// Stores the watch log (format/watch_log.hh) in the shadow tree.
//
// An event makes no commit. It is pending until the next commit, which appends it to a small file.
// Commit IDs therefore do not depend on when the history is published. A compaction drops the
// watches that have ended whenever the log has doubled, so the average cost of an event does not
// depend on the number of watches. Only the newest part of the log is kept in memory.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

#include "store/base/result.hh"
#include "store/history/format/watch_log.hh"
#include "store/history/git/repository_files.hh"
#include "store/history/refs/branches.hh"
#include "store/history/shadow/shadow_tree.hh"

namespace vxs::store {

/// Does nothing until it is opened. Methods that return a Result fail with kIo or kDamaged. Not
/// thread-safe.
class WatchLogWriter {
 public:
  /// A commit starts a new part if the newest has this size.
  static constexpr std::size_t kPartBytes = 1024;
  /// The limit of the pending events, and the approximate size of the largest parts.
  static constexpr std::size_t kBatchBytes = 64U << 10U;

  /// The references must outlive this object.
  WatchLogWriter(RepositoryFiles& files, ShadowTree& shadow, const Branches& branches)
      : files_(files), shadow_(shadow), branches_(branches) {}

  /// Continues the previous writer's log. REQUIRES: the shadow tree is that of the head.
  [[nodiscard]] Result<void> open();
  [[nodiscard]] bool is_open() const noexcept { return !newest_.empty(); }
  /// The tree has all events up to this record.
  [[nodiscard]] Seq written_seq() const noexcept { return written_seq_; }

  /// Adds a pending event and returns its size in bytes.
  std::size_t append(const WatchEvent& event);
  /// Returns true if so many events are pending that they need a commit of their own.
  [[nodiscard]] bool is_full() const noexcept { return pending_.size() >= kBatchBytes; }
  /// Makes the next write() compact the log.
  void request_compaction() noexcept { wants_compaction_ = is_open(); }
  /// Writes the pending events to the shadow tree and the open pack. The caller must commit the
  /// tree before the next call.
  [[nodiscard]] Result<void> write();
  /// Durably saves the pending events for the next writer. Call it before updating the refs.
  [[nodiscard]] Result<void> save_pending();
  /// Call this after the refs have been updated.
  void on_published();

  /// Calls `visit` for each event, including the pending ones.
  [[nodiscard]] Result<void> read(const std::function<void(const WatchEvent&)>& visit);
  /// Runs `replace`, which replaces the whole shadow tree, and adds the log to the new tree.
  [[nodiscard]] Result<void> keep_across(const std::function<Result<void>()>& replace);

 private:
  /// Part number header_.parts is the newest.
  Result<std::string> read_part(std::uint64_t number);
  Result<void> read_written(const std::function<void(const WatchEvent&)>& visit);
  Result<void> start_part();
  Result<void> compact();

  RepositoryFiles& files_;
  ShadowTree& shadow_;
  const Branches& branches_;
  WatchLogHeader header_;
  std::string newest_;  // The contents of kWatchLogFile.
  bool is_in_tree_ = false;
  bool wants_compaction_ = false;
  Seq written_seq_ = 0;
  std::string pending_;
  std::string published_pending_;  // The events that the published head lacks.
  std::string saved_;              // The contents of kPendingWatchesFile.
};

}  // namespace vxs::store
