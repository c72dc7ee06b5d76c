#include "store/journal/recovery/segment_scan.hh"

#include <algorithm>
#include <utility>

namespace vxs::store {
namespace {

/// Returns true if `tail`, the last part of a file, is shorter than the frame that it starts.
bool is_truncated_frame(std::string_view tail) noexcept {
  return tail.size() < kFrameHeaderBytes || tail.size() < stored_frame_bytes(tail.data());
}

}  // namespace

SegmentScan::SegmentScan(std::string_view file, const SegmentIdentity& identity, Seq first_seq,
                         bool same_boot)
    : file_(file),
      may_be_copy_(identity.needs_quorum || !same_boot),
      seed_(identity.seed()),
      end_(decode_published_length(file)),
      expected_seq_(first_seq) {
  if (end_ == 0) end_ = kSegmentHeaderBytes;  // Nothing was published.
}

SegmentScan::Step SegmentScan::stop(Step step, std::string reason) {
  reason_ = std::move(reason);
  return step;
}

SegmentScan::Step SegmentScan::next() {
  if (offset_ == end_) return Step::kEnd;
  const std::uint64_t readable = std::min<std::uint64_t>(end_, file_.size());
  std::optional<Frame> frame;
  if (offset_ < readable) frame = parse_frame(file_.substr(offset_, readable - offset_), seed_);
  if (!frame || (expected_seq_ != 0 && frame->seq != expected_seq_)) {
    // A frame is complete before its length is published, so a crash cannot tear it. However, the
    // replicator copies a segment in chunks, which may end in the middle of a record.
    if (may_be_copy_ && is_truncated_frame(file_.substr(std::min(offset_, readable)))) {
      return stop(Step::kTorn, "the last record is incomplete");
    }
    return stop(Step::kDamaged, "a record within the published length is damaged");
  }
  frame_ = *frame;
  offset_ += frame_.bytes;
  expected_seq_ = frame_.seq + 1;
  return Step::kRecord;
}

}  // namespace vxs::store
