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
      identity_(identity),
      same_boot_(same_boot),
      seed_(identity.seed()),
      expected_seq_(first_seq) {
  end_ = identity.kind == SegmentKind::kMapped ? decode_published_length(file) : file.size();
  if (end_ == 0) end_ = kSegmentHeaderBytes;  // A mapped segment with nothing published.
}

SegmentScan::Step SegmentScan::stop(Step step, std::string reason) {
  reason_ = std::move(reason);
  end_ = std::min<std::uint64_t>(std::max(end_, offset_), file_.size());
  return step;
}

SegmentScan::Step SegmentScan::next() {
  return identity_.kind == SegmentKind::kMapped ? next_mapped() : next_batched();
}

SegmentScan::Step SegmentScan::next_mapped() {
  if (offset_ == end_) return Step::kEnd;
  const std::uint64_t readable = std::min<std::uint64_t>(end_, file_.size());
  std::optional<Frame> frame;
  if (offset_ < readable) frame = parse_frame(file_.substr(offset_, readable - offset_), seed_);
  if (!frame || (expected_seq_ != 0 && frame->seq != expected_seq_)) {
    // Decide whether the unreadable record was durable. A frame is complete before its length is
    // published, and mapped data survives a daemon crash, so a record written during this boot was
    // durable. With Durability::kQuorum, records also survive a reboot, except that a restored copy
    // of the segment may end in the middle of a record.
    const bool was_durable = identity_.durability == Durability::kQuorum
                                 ? !is_truncated_frame(file_.substr(std::min(offset_, readable)))
                                 : same_boot_;
    if (was_durable) return stop(Step::kDamaged, "a record within the published length is damaged");
    return stop(Step::kTorn, "a record from a previous boot is damaged");
  }
  frame_ = *frame;
  offset_ += frame_.bytes;
  expected_seq_ = frame_.seq + 1;
  return Step::kRecord;
}

std::string_view SegmentScan::batch_frames() const noexcept {
  const std::string_view tail = file_.substr(batch_offset_ + kBatchHeaderBytes);
  const char* const end = frame_.payload.data() - kFrameHeaderBytes + frame_.bytes;
  return tail.substr(0, static_cast<std::size_t>(end - tail.data()));
}

bool SegmentScan::enter_batch() {
  if (offset_ + kBatchHeaderBytes > file_.size()) return false;
  const auto header = parse_batch_header(file_.substr(offset_), seed_);
  if (!header || header->records == 0 ||
      (expected_seq_ != 0 && header->first_seq != expected_seq_)) {
    return false;
  }
  batch_ = *header;
  batch_offset_ = offset_;
  batch_remaining_ = header->records;
  durable_up_to_ = std::max(durable_up_to_, header->durable_up_to);
  expected_seq_ = header->first_seq;
  offset_ += kBatchHeaderBytes;
  return true;
}

SegmentScan::Step SegmentScan::next_batched() {
  if (batch_remaining_ == 0) {
    if (all_zero(file_.substr(std::min<std::uint64_t>(offset_, file_.size()), kBatchHeaderBytes)) &&
        all_zero(file_.substr(std::min<std::uint64_t>(offset_, file_.size())))) {
      end_ = offset_;
      return Step::kEnd;
    }
    if (!enter_batch()) return classify_bad_batch();
  }
  const auto frame = parse_frame(file_.substr(offset_), seed_);
  if (!frame || frame->seq != expected_seq_) return classify_bad_batch();
  frame_ = *frame;
  offset_ += frame_.bytes;
  ++expected_seq_;
  if (--batch_remaining_ == 0) {
    if (offset_ != batch_offset_ + kBatchHeaderBytes + batch_.payload_bytes)
      return classify_bad_batch();
    offset_ += kBatchTrailerBytes;
  }
  return Step::kRecord;
}

SegmentScan::Step SegmentScan::classify_bad_batch() {
  const bool is_process_durability = identity_.durability == Durability::kProcess;
  if (is_process_durability && !same_boot_) {
    return stop(Step::kTorn, "a record from a previous boot is damaged");
  }
  const Seq durable = std::max(durable_up_to_, find_max_durable_seq(file_, offset_, seed_));
  // If expected_seq_ is 0, no record of this segment was readable, so any later batch that reports
  // a durable record proves that data was lost.
  if (durable != 0 && (expected_seq_ == 0 || expected_seq_ <= durable)) {
    return stop(Step::kDamaged, "a record is damaged, although records up to #" +
                                    std::to_string(durable) + " were durable");
  }
  const bool batch_complete =
      batch_remaining_ != 0 && has_batch_trailer(file_.substr(batch_offset_), batch_);
  if (is_process_durability && batch_complete) {
    return stop(Step::kDamaged, "a record is damaged in a completely written batch");
  }
  return stop(Step::kTorn, "the last batch is incomplete");
}

Seq find_max_durable_seq(std::string_view file, std::uint64_t offset, std::uint32_t seed) {
  Seq durable = 0;
  for (std::uint64_t position = (offset + 7) & ~std::uint64_t{7};
       position + kBatchHeaderBytes <= file.size(); position += 8) {
    if (!has_batch_magic(file.data() + position)) continue;
    if (const auto header = parse_batch_header(file.substr(position), seed)) {
      durable = std::max(durable, header->durable_up_to);
    }
  }
  return durable;
}

}  // namespace vxs::store
