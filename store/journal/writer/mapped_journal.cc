#include "store/journal/writer/mapped_journal.hh"

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <utility>

#include "store/base/crash_point.hh"
#include "store/base/result.hh"

namespace vxs::store {
namespace {

void publish(char* base, std::uint64_t length) noexcept {
  // Other processes read this file, so the field is a plain word that is accessed atomically.
  auto* word = reinterpret_cast<std::uint64_t*>(base + kPublishedOffset);
  std::atomic_ref<std::uint64_t>(*word).store(length, std::memory_order_release);
}

}  // namespace

MappedJournal::MappedJournal(std::unique_ptr<SegmentStore> store, Seq last_seq, bool needs_quorum)
    : store_(std::move(store)),
      append_is_durable_(!needs_quorum),
      preparer_(*store_),
      last_seq_(last_seq) {
  store_->durable_seq.store(needs_quorum ? 0 : last_seq, std::memory_order_release);
}

std::unique_ptr<Journal> MappedJournal::read_only(std::unique_ptr<SegmentStore> store, Seq last_seq,
                                                  Error failure) {
  auto journal =
      std::make_unique<MappedJournal>(std::move(store), last_seq, /*needs_quorum=*/false);
  journal->is_read_only_ = true;
  journal->failure_ = std::move(failure);
  return journal;
}

MappedJournal::~MappedJournal() { store_->discard(std::move(next_)); }

void MappedJournal::switch_to(std::shared_ptr<Segment> segment, const SegmentOpening& opening) {
  store_->activate(segment, opening);
  if (current_) current_->mapping->release_page_tables();  // It is not accessed again.
  current_ = std::move(segment);
  base_ = reinterpret_cast<char*>(current_->mapping->bytes().data());
  size_ = current_->mapping->bytes().size();
  write_offset_ = kSegmentHeaderBytes;
  prepare_at_ = size_ / 2;
  publish(base_, write_offset_);
  VXS_CRASH_POINT("start-segment-opened");
}

void MappedJournal::start(const SegmentOpening& opening) {
  first_opening_ = opening;
  // The first segment is small, because clients wait while its pages are allocated.
  auto created = store_->create(0, kSmallSegmentBytes);
  if (!created) {
    failure_ = created.error();
    return;
  }
  switch_to(std::move(*created), opening);
  store_->remove_empty();
}

Result<void> MappedJournal::rotate() {
  if (is_read_only_) return tl::unexpected(*failure_);
  if (preparer_.started()) collect_prepared();
  store_->discard(std::move(next_));  // It is one of the existing files.
  auto created = VXS_TRY(store_->create(0, kSmallSegmentBytes));
  failure_.reset();
  switch_to(std::move(created),
            current_ ? SegmentOpening{last_seq() + 1, last_seq(), false} : first_opening_);
  return {};
}

Result<void> MappedJournal::next_segment(std::size_t frame_size) {
  if (preparer_.started()) collect_prepared();
  if (next_ && next_->bytes < kSegmentHeaderBytes + frame_size) store_->discard(std::move(next_));
  if (!next_) {
    auto created = store_->create_scaled(frame_size);
    if (!created) {
      failure_ = created.error();
      return tl::unexpected(*failure_);
    }
    next_ = std::move(*created);
  }
  switch_to(std::exchange(next_, nullptr), {last_seq() + 1, last_seq(), false});
  return {};
}

Result<void> MappedJournal::append(const Record& record) {
  if (failure_) return tl::unexpected(*failure_);
  std::size_t payload_size = 0;
  std::size_t frame_size = 0;
  VXS_TRY(measure(record, payload_size, frame_size));
  if (size_ - write_offset_ < frame_size) {
    VXS_TRY(next_segment(frame_size));
  }
  char* out = base_ + write_offset_;
  put_frame(record, payload_size, out);
  seal_frame(out, current_->seed);
  VXS_CRASH_POINT("journal-frame-written");
  write_offset_ += frame_size;
  publish(base_, write_offset_);
  VXS_CRASH_POINT("journal-frame-published");
  ++last_seq_;
  bytes_since_checkpoint_ += frame_size;
  if (append_is_durable_) store_->durable_seq.store(last_seq(), std::memory_order_release);
  return {};
}

void MappedJournal::set_replicated_seq(Seq seq) {
  if (!append_is_durable_ && seq > durable_seq())
    store_->durable_seq.store(seq, std::memory_order_release);
}

bool MappedJournal::probe() {
  if (!failure_) return true;
  if (is_read_only_) return false;
  if (!current_) {
    failure_.reset();
    start(first_opening_);
    return !failure_;
  }
  auto created = store_->create_scaled();
  if (!created) {
    failure_ = created.error();
    return false;
  }
  next_ = std::move(*created);
  failure_.reset();
  return true;
}

bool MappedJournal::wants_preparation() const noexcept {
  if (next_ || failure_) return false;
  return preparer_.started() ? preparer_.done() : write_offset_ >= prepare_at_;
}

void MappedJournal::prepare() {
  if (!wants_preparation() || !current_) return;
  if (preparer_.started()) {
    collect_prepared();
  } else {
    preparer_.start();
  }
}

void MappedJournal::collect_prepared() {
  auto created = preparer_.take();
  if (created) {
    next_ = std::move(*created);
  } else {
    prepare_at_ = write_offset_ + size_ / 32;  // There is still space, so retry later.
  }
}

void MappedJournal::set_checkpoint(Seq seq, Seq previous, std::uint64_t bytes_since) noexcept {
  checkpoint_seq_ = seq;
  previous_checkpoint_ = previous;
  bytes_since_checkpoint_ = bytes_since;
}

void MappedJournal::checkpoint_done(Seq seq) {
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

void MappedJournal::history_done(Seq seq) {
  if (seq <= history_seq_) return;
  history_seq_ = seq;
  remove_covered();
}

// Segments are normally kept until the previous checkpoint covers them, so that nothing is lost if
// the newest checkpoint is corrupt.
void MappedJournal::remove_covered() {
  if (is_read_only_) return;
  store_->remove_covered(std::min(previous_checkpoint_, history_seq_));
  has_fallback_segments_ = true;
  if (store_->is_under_pressure()) remove_fallback_segments();
}

void MappedJournal::remove_fallback_segments() {
  store_->remove_covered(std::min(checkpoint_seq_, history_seq_));
  has_fallback_segments_ = false;
}

Result<void> MappedJournal::measure(const Record& record, std::size_t& payload_size,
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

void MappedJournal::put_frame(const Record& record, std::size_t payload_size, char* out) {
  // A refusal changes no state, so a version that predates that record type may skip it.
  const auto* state = std::get_if<StateRecord>(&record);
  const bool may_skip = state != nullptr && std::holds_alternative<RequestRefused>(state->change);
  put_frame_header(out, record_seq(record), RecordEncoder::type_of(record),
                   may_skip ? kFrameMaySkip : std::uint16_t{0}, payload_size);
  encoder_.write(out + kFrameHeaderBytes);
}

}  // namespace vxs::store
