// Manages the segments of a journal: creates, numbers and removes their files, enforces the size
// budget, and maps sequence numbers to segments. Shared by the journal's threads.
#pragma once

#include <algorithm>
#include <atomic>
#include <memory>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

#include "store/base/env.hh"
#include "store/base/result.hh"
#include "store/journal/format/segment_format.hh"
#include "store/journal/journal.hh"

namespace vxs::store {

/// The initial and minimum size of a segment.
inline constexpr std::uint64_t kSmallSegmentBytes = 128U << 10;

/// A journal segment. The members that are constant after creation may be read from any thread.
struct Segment {
  SegmentIdentity identity;
  std::uint32_t seed = 0;
  std::string path;
  std::unique_ptr<EnvMapping> mapping;  ///< Set for a segment created by this process.

  // The remaining members are guarded by the SegmentStore's mutex.
  SegmentOpening opening;
  bool open = false;        ///< Still being appended to, so last_seq is not known yet.
  Seq last_seq = 0;         ///< Valid once closed. Less than opening.first_seq if empty.
  std::uint64_t bytes = 0;  ///< Size charged to the budget.
};

class SegmentStore {
 public:
  ~SegmentStore();
  SegmentStore(const SegmentStore&) = delete;
  SegmentStore& operator=(const SegmentStore&) = delete;
  /// `incarnation` is the number of this daemon start, which is stored in each new segment. New
  /// segments are numbered from `first_number`.
  SegmentStore(Env& env, const JournalOptions& options, std::uint64_t incarnation,
               std::uint64_t first_number);

  /// Creates a zeroed, preallocated segment and writes its identity block. Its size is the smaller
  /// of options.segment_bytes and `max_bytes`, increased if necessary to hold a frame of
  /// `frame_bytes`. Thread-safe. Returns ENOSPC if the budget would be exceeded, or an error from
  /// the Env. Leaves no file behind on error.
  [[nodiscard]] Result<std::shared_ptr<Segment>> create(std::size_t frame_bytes,
                                                        std::uint64_t max_bytes);
  /// Like create(), but the segment is an eighth of the journal's
  /// current size, but at least kSmallSegmentBytes, which bounds both the unused space and the
  /// number of segments.
  [[nodiscard]] Result<std::shared_ptr<Segment>> create_scaled(std::size_t frame_bytes = 0) {
    return create(frame_bytes, std::max(kSmallSegmentBytes, bytes() / 8));
  }
  /// Returns true if a frame of this size would exceed the budget even in an empty journal.
  [[nodiscard]] bool exceeds_budget(std::size_t frame_bytes) const noexcept;
  /// Returns true if another segment for a frame of this size would bring usage above half of the
  /// budget. At that point, segments are no longer kept just as a fallback for a corrupt
  /// checkpoint.
  [[nodiscard]] bool is_under_pressure(std::size_t frame_bytes = 0) const noexcept;

  /// Writes the opening block of `segment`, closes the currently open segment at
  /// opening.continues_from, and makes `segment` the open one.
  void activate(const std::shared_ptr<Segment>& segment, const SegmentOpening& opening);
  /// Removes a segment that was never activated. Accepts null.
  void discard(std::shared_ptr<Segment> segment);
  /// Adds a closed segment found by recovery. Segments must be added in log order.
  void adopt(std::shared_ptr<Segment> segment);
  /// Removes the segments that have no record after `covered_seq`. Writer thread only.
  void remove_covered(Seq covered_seq);
  /// Removes closed segments that contain no records. Call it only after the opening block of a
  /// later segment has been written.
  void remove_empty();

  /// Returns false if the file of the open segment has been deleted.
  [[nodiscard]] bool segment_file_exists() const;

  /// Implements Journal::find_segment().
  [[nodiscard]] std::optional<LocatedSegment> find(Seq seq) const;
  /// Implements Journal::next_reset().
  [[nodiscard]] Seq next_reset(Seq from) const;

  [[nodiscard]] std::uint64_t bytes() const noexcept {
    return bytes_.load(std::memory_order_relaxed);
  }
  /// Implements Journal::raise_budget(). Thread-safe.
  void raise_budget(std::uint64_t bytes) noexcept;
  /// All records up to this one are durable. Advanced by the writer; may be read from any thread.
  std::atomic<Seq> durable_seq{0};

 private:
  [[nodiscard]] Result<std::shared_ptr<Segment>> allocate_segment(std::uint64_t number,
                                                                  std::uint64_t size);
  [[nodiscard]] bool remove(const Segment& segment);
  void unmap_in_background(std::vector<std::shared_ptr<Segment>> removed_segments);
  void release_bytes(std::uint64_t size) noexcept;
  [[nodiscard]] std::uint64_t budget() const noexcept {
    return budget_.load(std::memory_order_relaxed);
  }

  Env& env_;
  const JournalOptions options_;  ///< options_.budget_bytes is only the initial value of budget_.
  std::atomic<std::uint64_t> budget_;
  const std::uint64_t incarnation_;
  mutable std::mutex mutex_;
  std::uint64_t next_number_;
  std::vector<std::shared_ptr<Segment>> segments_;  ///< Activated segments, oldest first.
  std::atomic<std::uint64_t> bytes_{0};
  std::thread unmap_thread_;  ///< Started by remove_covered() to unmap segments.
};

}  // namespace vxs::store
