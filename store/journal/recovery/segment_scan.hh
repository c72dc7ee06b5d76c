// Reads a segment record by record, and classifies its end as clean, torn or damaged (see "How a
// segment ends" in docs/internals/journal-format.md).
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "store/journal/format/segment_format.hh"

namespace vxs::store {

class SegmentScan {
 public:
  /// `file` is the contents of the segment file. `file` and `identity` must outlive the scan.
  /// `same_boot` is true if the segment was written during the current boot, so that a reboot
  /// cannot explain missing data. `first_seq` is the expected sequence number of the first record,
  /// or 0 if unknown.
  SegmentScan(std::string_view file, const SegmentIdentity& identity, Seq first_seq,
              bool same_boot);

  enum class Step : std::uint8_t {
    kRecord,   ///< frame() returns the next record.
    kEnd,      ///< The segment ends cleanly.
    kTorn,     ///< The remaining data was never durable and may be truncated.
    kDamaged,  ///< At least part of the remaining data was durable and cannot be read.
  };
  [[nodiscard]] Step next();

  [[nodiscard]] const Frame& frame() const noexcept { return frame_; }
  /// Returns the frames of the current batch, up to and including frame(). Valid after kRecord, for
  /// SegmentKind::kBatched only.
  [[nodiscard]] std::string_view batch_frames() const noexcept;
  /// Returns the offset of the next frame or batch, or the offset at which reading stopped.
  [[nodiscard]] std::uint64_t offset() const noexcept { return offset_; }
  /// Returns the end of the region that may contain data.
  [[nodiscard]] std::uint64_t data_end() const noexcept { return end_; }
  /// After kTorn or kDamaged, returns a description of the problem for use in messages.
  [[nodiscard]] const std::string& reason() const noexcept { return reason_; }

 private:
  [[nodiscard]] Step next_mapped();
  [[nodiscard]] Step next_batched();
  [[nodiscard]] bool enter_batch();
  [[nodiscard]] Step classify_bad_batch();
  [[nodiscard]] Step stop(Step step, std::string reason);

  std::string_view file_;
  const SegmentIdentity& identity_;
  bool same_boot_;
  std::uint32_t seed_;
  std::uint64_t offset_ = kSegmentHeaderBytes;
  std::uint64_t end_ = 0;
  Seq expected_seq_;       ///< Next sequence number, or 0 to accept any.
  Seq durable_up_to_ = 0;  ///< Highest value seen in a batch header.
  std::uint64_t batch_offset_ = 0;
  BatchHeader batch_;
  std::uint32_t batch_remaining_ = 0;  ///< Unread records in the current batch.
  Frame frame_;
  std::string reason_;
};

/// Returns the highest durable_up_to among the intact batch headers at or after `offset`, or 0 if
/// there are no such headers.
[[nodiscard]] Seq find_max_durable_seq(std::string_view file, std::uint64_t offset,
                                       std::uint32_t seed);

}  // namespace vxs::store
