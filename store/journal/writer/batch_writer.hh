// Writes batches of frames to segment files with pwrite() and, optionally, fdatasync(). After an
// I/O error it continues in a new segment. Not thread-safe.
#pragma once

#include <memory>
#include <span>
#include <string>
#include <string_view>

#include "store/base/result.hh"
#include "store/journal/writer/segment_store.hh"

namespace vxs::store {

class BatchWriter {
 public:
  /// `carried_over` holds the frames of the last recovered records, up to durable_seq. They may
  /// exist only in the page cache, so they are written again at the start of the first segment.
  BatchWriter(std::shared_ptr<SegmentStore> store, bool sync, std::string carried_over = {})
      : store_(std::move(store)), sync_(sync), carried_over_(std::move(carried_over)) {}
  ~BatchWriter();
  BatchWriter(const BatchWriter&) = delete;
  BatchWriter& operator=(const BatchWriter&) = delete;

  /// Creates a segment, then writes and syncs its opening block, which continues the log after
  /// opening.continues_from. On error, the new segment is removed.
  [[nodiscard]] Result<void> open(const SegmentOpening& opening);
  /// Defers open() until the first call to repair().
  void defer_open(const SegmentOpening& opening) { first_opening_ = opening; }
  /// Checksums and writes `frames`, and advances the store's durable_seq. `frames` must consist of
  /// complete, consecutive frames, starting with record durable_seq + 1. If a write fails, the
  /// segment is abandoned and the remaining frames are retried once in a new segment. If the retry
  /// also fails, returns an error, and the records above durable_seq are lost.
  [[nodiscard]] Result<void> write(std::span<char> frames);
  /// Ensures that the next segment exists and can hold a frame of `frame_bytes`.
  [[nodiscard]] Result<void> prepare(std::size_t frame_bytes = 0);
  /// Returns true if the current segment is at least half full and the next one does not exist yet.
  [[nodiscard]] bool wants_preparation() const noexcept;
  /// Tries to make the log writable again after an error. On success, the log continues after
  /// durable_seq.
  [[nodiscard]] Result<void> repair();
  /// Implements Journal::reopen(). If it fails, the caller must call repair().
  [[nodiscard]] Result<void> reopen();

  /// Returns the number of frame bytes that fit in the current and the next segment, allowing for
  /// the overhead of one batch in each.
  [[nodiscard]] std::uint64_t capacity() const noexcept;
  [[nodiscard]] bool is_open() const noexcept { return current_ != nullptr; }
  [[nodiscard]] bool has_next() const noexcept { return next_ != nullptr; }

 private:
  [[nodiscard]] Result<void> write_remaining(std::span<char> frames, std::size_t& bytes_written);
  [[nodiscard]] Result<void> append_batch(std::span<const char> frames, std::uint32_t records);
  [[nodiscard]] Result<void> write_batch(Segment& segment, std::uint64_t offset,
                                         std::span<const char> frames, std::uint32_t records,
                                         Seq durable_up_to);
  [[nodiscard]] Result<void> write_carried_over();
  [[nodiscard]] Result<void> next_segment(std::size_t frame_bytes);
  [[nodiscard]] Result<void> switch_to(std::shared_ptr<Segment> segment,
                                       const SegmentOpening& opening,
                                       std::uint64_t write_offset = kSegmentHeaderBytes);
  [[nodiscard]] std::size_t current_capacity() const noexcept;
  /// Stops writing to the current segment and closes it at the last durable record.
  void abandon();
  [[nodiscard]] Seq durable_seq() const noexcept {
    return store_->durable_seq.load(std::memory_order_relaxed);
  }

  std::shared_ptr<SegmentStore> store_;
  bool sync_;
  std::shared_ptr<Segment> current_;
  std::shared_ptr<Segment> next_;
  std::uint64_t write_offset_ = 0;
  SegmentOpening first_opening_;  ///< Opening block of the first segment, kept for retries.
  bool opened_once_ = false;
  std::string carried_over_;  ///< Cleared once these frames are synced to a segment.
  std::string batch_;
};

}  // namespace vxs::store
