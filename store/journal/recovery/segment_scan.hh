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
  /// `file` is the contents of the segment file. It must outlive the scan. `same_boot` is true if
  /// the segment was written during the current boot of this host; otherwise it is a copy.
  /// `first_seq` is the expected sequence number of the first record, or 0 if unknown.
  SegmentScan(std::string_view file, const SegmentIdentity& identity, Seq first_seq,
              bool same_boot);

  enum class Step : std::uint8_t {
    kRecord,   ///< frame() returns the next record.
    kEnd,      ///< The segment ends cleanly.
    kTorn,     ///< The file is a copy that ends in the middle of a record.
    kDamaged,  ///< At least part of the remaining data was durable and cannot be read.
  };
  [[nodiscard]] Step next();

  [[nodiscard]] const Frame& frame() const noexcept { return frame_; }
  /// Returns the offset of the next frame, or the offset at which reading stopped.
  [[nodiscard]] std::uint64_t offset() const noexcept { return offset_; }
  /// After kTorn or kDamaged, returns a description of the problem for use in messages.
  [[nodiscard]] const std::string& reason() const noexcept { return reason_; }

 private:
  [[nodiscard]] Step stop(Step step, std::string reason);

  std::string_view file_;
  bool may_be_copy_;
  std::uint32_t seed_;
  std::uint64_t offset_ = kSegmentHeaderBytes;
  std::uint64_t end_;  ///< The published length.
  Seq expected_seq_;   ///< Next sequence number, or 0 to accept any.
  Frame frame_;
  std::string reason_;
};

}  // namespace vxs::store
