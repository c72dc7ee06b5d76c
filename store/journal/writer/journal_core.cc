#include "store/journal/writer/journal_core.hh"

#include <algorithm>
#include <cerrno>
#include <utility>

namespace vxs::store {

JournalCore::JournalCore(std::shared_ptr<SegmentStore> store, Seq last_seq,
                         bool may_remove_segments)
    : store_(std::move(store)), may_remove_segments_(may_remove_segments), last_seq_(last_seq) {
  store_->durable_seq.store(last_seq, std::memory_order_release);
}

void JournalCore::set_checkpoint(Seq seq, Seq previous, std::uint64_t bytes_since) noexcept {
  checkpoint_seq_ = seq;
  previous_checkpoint_ = previous;
  bytes_since_checkpoint_ = bytes_since;
}

Error JournalCore::previous_failure_error() {
  return {Error::Kind::kIo, EIO,
          "cannot write to the journal: the disk failed just before the daemon restarted"};
}

void JournalCore::checkpoint_done(Seq seq) {
  if (seq <= checkpoint_seq_) return;
  // Assume that all records since the old checkpoint have the same size. Callers only need an
  // estimate.
  const Seq records_since_old = last_seq_ - std::min(checkpoint_seq_, last_seq_);
  const Seq records_since_new = last_seq_ - std::min(seq, last_seq_);
  if (records_since_old > 0) {
    bytes_since_checkpoint_ = static_cast<std::uint64_t>(
        static_cast<double>(bytes_since_checkpoint_) * static_cast<double>(records_since_new) /
        static_cast<double>(records_since_old));
  }
  previous_checkpoint_ = checkpoint_seq_;
  checkpoint_seq_ = seq;
  remove_covered();
}

void JournalCore::history_done(Seq seq) {
  if (seq <= history_seq_) return;
  history_seq_ = seq;
  remove_covered();
}

// Segments are normally kept until the previous checkpoint covers them, so that nothing is lost if
// the newest checkpoint is corrupt.
void JournalCore::remove_covered() {
  if (!may_remove_segments_) return;
  store_->remove_covered(std::min(previous_checkpoint_, history_seq_));
  has_fallback_segments_ = true;
  if (store_->is_under_pressure()) remove_fallback_segments();
}

void JournalCore::remove_fallback_segments() {
  store_->remove_covered(std::min(checkpoint_seq_, history_seq_));
  has_fallback_segments_ = false;
}

Result<void> JournalCore::measure(const Record& record, std::size_t& payload_size,
                                  std::size_t& frame_size) {
  if (record_seq(record) != last_seq_ + 1) {
    return io_error("cannot append to the journal: the record is out of sequence", EINVAL);
  }
  if (!encoder_.measure(record, payload_size)) {
    return io_error("cannot append to the journal: the record lacks a path or permissions", EINVAL);
  }
  frame_size = frame_bytes(payload_size);
  if (has_fallback_segments_ && store_->is_under_pressure(frame_size)) remove_fallback_segments();
  if (payload_size > kMaxPayloadBytes || store_->exceeds_budget(frame_size)) {
    return io_error("cannot append to the journal: the record is too large", ENOSPC);
  }
  return {};
}

void JournalCore::put_frame(const Record& record, std::size_t payload_size, char* out) {
  // A refusal changes no state, so a version that predates that record type may skip it.
  const auto* state = std::get_if<StateRecord>(&record);
  const bool may_skip = state != nullptr && std::holds_alternative<RequestRefused>(state->change);
  put_frame_header(out, record_seq(record), RecordEncoder::type_of(record),
                   may_skip ? kFrameMaySkip : std::uint16_t{0}, payload_size);
  encoder_.write(out + kFrameHeaderBytes);
}

}  // namespace vxs::store
