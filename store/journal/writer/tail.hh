// Reads records from the journal as it grows. The reader may be in another process: it needs only
// the segments' contents and a way to locate them. Not thread-safe.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "store/base/env.hh"
#include "store/journal/format/record_codec.hh"
#include "store/journal/format/segment_format.hh"
#include "store/journal/journal.hh"

namespace vxs::store {

/// A tail's view of the journal. Except for open(), the methods correspond to those of Journal.
class SegmentSource {
 public:
  virtual ~SegmentSource() = default;
  [[nodiscard]] virtual Seq durable_seq() = 0;
  [[nodiscard]] virtual std::optional<SegmentInfo> find_segment(Seq seq) = 0;
  [[nodiscard]] virtual Seq next_reset(Seq from) = 0;
  /// Opens the segment that find_segment() has just returned. Returns null on failure.
  [[nodiscard]] virtual std::unique_ptr<EnvFile> open() = 0;
};

class JournalTail {
 public:
  enum class Next : std::uint8_t {
    kRecord,  ///< `visit` was called with one record.
    kReset,   ///< The state is reset to empty before the next record. Returned once per reset.
    kEnd,     ///< All durable records have been read.
    kLost,    ///< The segment with the next record was removed, leaving a gap, or is damaged.
  };

  /// Reads from record `from_seq`. `source` and `perms` must outlive the tail.
  JournalTail(SegmentSource& source, PermTable& perms, Seq from_seq);

  /// Reads the next durable record. Its permissions are interned in `perms`, and its views are
  /// valid only during the call to `visit`.
  [[nodiscard]] Next next(const std::function<void(const Record&)>& visit);
  /// Returns the sequence number of the next record to be read.
  [[nodiscard]] Seq position() const noexcept { return position_; }
  /// Returns the first sequence number at or after position() for which next() reports kReset, or
  /// 0.
  [[nodiscard]] Seq next_reset() const { return source_.next_reset(position_); }

 private:
  /// Opens the segment that contains record position_, unless it is already open.
  bool enter_segment();
  /// Skips earlier records, and returns the frame of record position_.
  std::optional<Frame> find_frame();
  std::optional<Frame> read_frame(bool refresh);
  /// Returns the segment's data at offset_: at least `min_bytes` bytes, if it has that many. If
  /// `refresh` is set, the buffered window may be outdated and is read again.
  std::string_view read(std::size_t min_bytes, bool refresh);

  SegmentSource& source_;
  RecordDecoder decoder_;
  Seq position_;
  bool reset_pending_ = false;  ///< A state reset at position_ has not been reported yet.
  SegmentInfo segment_;         ///< Valid while file_ is set.
  std::unique_ptr<EnvFile> file_;
  std::uint64_t offset_ = 0;
  std::string window_;
  std::uint64_t window_offset_ = 0;
};

}  // namespace vxs::store
