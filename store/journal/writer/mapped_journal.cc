#include "store/journal/writer/mapped_journal.hh"

#include <atomic>
#include <cassert>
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

MappedJournal::MappedJournal(std::shared_ptr<SegmentStore> store, Seq last_seq,
                             bool append_is_durable)
    : JournalCore(std::move(store), last_seq),
      append_is_durable_(append_is_durable),
      preparer_(*store_) {
  if (!append_is_durable_) store_->durable_seq.store(0, std::memory_order_release);
}

MappedJournal::~MappedJournal() { store_->discard(std::move(next_)); }

void MappedJournal::switch_to(std::shared_ptr<Segment> segment, const SegmentOpening& opening) {
  (void)store_->activate(segment, opening);                // Cannot fail: it only writes to memory.
  if (current_) current_->mapping->release_page_tables();  // It is not accessed again.
  current_ = std::move(segment);
  base_ = reinterpret_cast<char*>(current_->mapping->bytes().data());
  size_ = current_->mapping->bytes().size();
  write_offset_ = kSegmentHeaderBytes;
  prepare_at_ = size_ / 2;
  publish(base_, write_offset_);
  VXS_CRASH_POINT("start-segment-opened");
}

void MappedJournal::start(const SegmentOpening& opening, StartMode /*mode*/) {
  first_opening_ = opening;
  // The first segment is small, because clients wait while its pages are allocated.
  auto created = store_->create(0, kSmallSegmentBytes);
  if (!created) {
    failure_ = created.error();
    return;
  }
  switch_to(std::move(*created), opening);
}

Result<void> MappedJournal::reopen() {
  assert(durable_seq() == last_seq());
  if (preparer_.started()) collect_prepared();
  store_->discard(std::move(next_));  // It may belong to the removed directory.
  auto created = VXS_TRY(store_->create(0, kSmallSegmentBytes));
  failure_ = {};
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
      return tl::unexpected(failure_);
    }
    next_ = std::move(*created);
  }
  switch_to(std::exchange(next_, nullptr), {last_seq() + 1, last_seq(), false});
  return {};
}

Result<void> MappedJournal::append(const Record& record) {
  if (failure_.code != 0) return tl::unexpected(failure_);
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
  count_append(record_seq(record), frame_size);
  if (append_is_durable_) store_->durable_seq.store(last_seq(), std::memory_order_release);
  return {};
}

void MappedJournal::set_replicated_seq(Seq seq) {
  if (!append_is_durable_ && seq > durable_seq())
    store_->durable_seq.store(seq, std::memory_order_release);
}

bool MappedJournal::probe() {
  if (failure_.code == 0) return true;
  if (!current_) {
    failure_ = {};
    start(first_opening_);
    return failure_.code == 0;
  }
  auto created = store_->create_scaled();
  if (!created) {
    failure_ = created.error();
    return false;
  }
  next_ = std::move(*created);
  failure_ = {};
  return true;
}

bool MappedJournal::wants_preparation() const noexcept {
  if (next_ || failure_.code != 0) return false;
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

}  // namespace vxs::store
